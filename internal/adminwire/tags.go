package adminwire

// Ringlog's admin commands have no API keys of their own. They travel as tagged fields (KIP-482) of Kafka requests,
// which other brokers and clients ignore. A number is unique only within one request, and never changes once released.
// Packages queuetag and retentiontag define their own tags.

// VersionTag is a tagged field of DescribeCluster. If the request has it, the response's holds the release of the
// responding broker. The number is far above those that Kafka assigns.
const VersionTag = 0x524c

// StandaloneTag is empty and follows VersionTag in the response of a standalone broker, which needs no finalization.
const StandaloneTag = VersionTag + 1

// BacklogTag follows VersionTag in the response of a broker that is behind its metadata, with a JSON Backlog.
const BacklogTag = 0x5270

// DisputeTag is a tagged field of Metadata. If the request has it, each disputed partition of the response has it
// too, with a JSON array of Dispute.
const DisputeTag = 0x524d

// ReplicationTag follows DisputeTag in Metadata for each partition with a replica out of sync, with a JSON Replication.
const ReplicationTag = 0x5281

// DiskTag is a tagged field of DescribeLogDirs. If the request has it, each entry of the response that is a disk has it
// too, with a JSON Disk.
const DiskTag = 0x5264

// RolesTag is a tagged field of DescribeQuorum. If the request has it, the response's holds Roles as JSON.
const RolesTag = 0x5270

// HealthTag is a tagged field of ListPartitionReassignments, which needs Describe on the cluster and waits for nothing.
// If the request has it, the response's holds the responding broker's health.Broker as JSON.
const HealthTag = 0x5280

// StallsTag, in ListPartitionReassignments, carries a stalls.Query and returns that broker's stalls.Report, both as JSON.
const StallsTag = 0x5390

// ResourcesTag, in ListPartitionReassignments, is empty and returns that broker's resources.Reading as JSON.
const ResourcesTag = 0x5391

// ClientsTag in a ListConfigResources request holds a text to search for. The response has the matching clients as JSON.
const ClientsTag = 0x53c0

// MirrorTag is a tagged field with a JSON request about mirrors; the response has it too. Changes travel in an empty
// UpdateFeatures request, and status requests in ListPartitionReassignments.
const MirrorTag = 0x5260

// UnlistedLogsTag is a tagged field of an empty UpdateFeatures request, which needs Alter on the cluster. It holds a
// JSON request about logs that no metadata lists, and the response has it too.
const UnlistedLogsTag = 0x52a0

// ResumeExpiryTag is a tagged field of UpdateFeatures, which needs Alter on the cluster. The request's holds a JSON
// ResumeExpiry for the broker that receives it, and the response's a JSON ResumeExpiryResult.
const ResumeExpiryTag = 0x52c0

// OnlyHangingTag is an empty tagged field of WriteTxnMarkers. The broker then aborts a transaction only if it has found
// it to be hanging, and has confirmed that once more.
const OnlyHangingTag = 0x5380

// GapTag is a tagged field of an empty DeleteRecords request, which the partition's leader serves and which needs Delete
// on the topic. The request's holds a JSON GapRequest, the response's a JSON GapResponse.
const GapTag = 0x5370

// SalvageTag is a tagged field with a JSON SalvageRequest about the responding broker's own salvage; the response's holds
// a SalvageResponse. Changes travel in an empty DeleteRecords request, and the rest in an empty DescribeProducers.
const SalvageTag = 0x5360

// SalvageBatchesTag follows SalvageTag in the response to SalvageRead, with whole record batches.
const SalvageBatchesTag = SalvageTag + 1

// PasswordTag is empty in a DescribeUserSCRAMCredentials request for one user, whose response then has a JSON array of
// StoredSalt. In AlterUserSCRAMCredentials it holds a JSON PasswordChange, and in the response a PasswordChangeResult.
const PasswordTag = 0x53e0

// LastAdministratorTag in a DescribeUserScramCredentials request for one user asks whether that is the only user who can
// change users and ACLs. The response has the tag if so. Its content is one byte, 1.
const LastAdministratorTag = PasswordTag + 1

// TagUse describes a tag in one Kafka request or its response.
type TagUse struct {
	Tag uint32
	// Request is the name of the Kafka API.
	Request string
	// Permission is the ACL operation and resource type that the caller needs. This package cannot import those types,
	// so package kafka enforces it and tests its checks against this column.
	Permission string
	// Audit starts the name of the command in the audit log. If it is empty, the entry is named after Request.
	Audit string
}

// Tags has a row for each tag and each request that carries it.
var Tags = []TagUse{
	{VersionTag, "DescribeCluster", "none", ""},
	{StandaloneTag, "DescribeCluster", "none", ""},
	{BacklogTag, "DescribeCluster", "none", ""},
	{DisputeTag, "Metadata", "Describe on Topic", ""},
	{ReplicationTag, "Metadata", "Describe on Topic", ""},
	{DiskTag, "DescribeLogDirs", "Describe on Cluster", ""},
	{RolesTag, "DescribeQuorum", "Describe on Cluster", ""},
	{HealthTag, "ListPartitionReassignments", "Describe on Cluster", ""},
	{StallsTag, "ListPartitionReassignments", "Describe on Cluster", ""},
	{ResourcesTag, "ListPartitionReassignments", "Describe on Cluster", ""},
	{MirrorTag, "ListPartitionReassignments", "Describe on Cluster", ""},
	{ClientsTag, "ListConfigResources", "DescribeConfigs on Cluster", ""},
	{MirrorTag, "UpdateFeatures", "Alter on Cluster", "mirror"},
	{UnlistedLogsTag, "UpdateFeatures", "Alter on Cluster", "cluster logs"},
	{ResumeExpiryTag, "UpdateFeatures", "Alter on Cluster", "cluster expiry resume"},
	{OnlyHangingTag, "WriteTxnMarkers", "Alter on Cluster", ""},
	{GapTag, "DeleteRecords", "Delete on Topic", "topic accept-gap"},
	{PasswordTag, "DescribeUserSCRAMCredentials", "Describe on Cluster", ""},
	{PasswordTag, "AlterUserSCRAMCredentials", "Alter on Cluster", ""},
	// frontend/kafka/salvage.go lists the permission of each SalvageOp.
	{SalvageTag, "DeleteRecords", "by operation", "salvage"},
	{SalvageTag, "DescribeProducers", "by operation", "salvage"},
	{SalvageBatchesTag, "DescribeProducers", "by operation", ""},
}

// AuditName returns TagUse.Audit of a tag in a request, or "" if the request does not carry that tag.
func AuditName(request string, tag uint32) string {
	for _, use := range Tags {
		if use.Tag == tag && use.Request == request {
			return use.Audit
		}
	}
	return ""
}
