// Package features names what brokers and admin tools exchange about versions, disputes and disks over the Kafka protocol.
package features

// Level is the name of the cluster's feature level among Kafka's features (KIP-584).
const Level = "ringlog.version"

// DisputeTag is a tagged field of Metadata. If the request has it, each disputed partition of the response has it
// too, with a JSON array of Dispute.
const DisputeTag = 0x524d

// Dispute names committed offsets that a follower holds and its leader lacks.
type Dispute struct {
	Broker int32 `json:"broker"`
	From   int64 `json:"from"`
	To     int64 `json:"to"` // inclusive
}

// VersionTag is a tagged field of DescribeCluster. If the request has it, the response's holds the release of the
// responding broker. The number is far above those that Kafka assigns.
const VersionTag = 0x524c

// StandaloneTag is empty and follows VersionTag in the response of a standalone broker, which needs no finalization.
const StandaloneTag = VersionTag + 1

// BacklogTag follows VersionTag in the response of a broker that is behind its metadata, with a JSON Backlog.
const BacklogTag = 0x5270

// Backlog is the metadata that a broker has received and not carried out.
type Backlog struct {
	// Logs is how many logs it has yet to create.
	Logs int `json:"logs"`
	// Seconds is for how long it has been opening the logs of one change.
	Seconds int `json:"seconds"`
}

// MirrorTag is a tagged field with a JSON request about mirrors; the response has it too. Changes travel in an empty
// UpdateFeatures request, and status requests in ListPartitionReassignments.
const MirrorTag = 0x5260

// Upgrade is the upgrade type of an UpdateFeatures request that raises a level (KIP-778).
const Upgrade = 1
