package features

// HealthTag is a tagged field of ListPartitionReassignments, which needs Describe on the cluster and waits for nothing.
// If the request has it, the response's holds the responding broker's health.Broker as JSON.
const HealthTag = 0x5280

// ReplicationTag follows DisputeTag in Metadata for each partition with a replica out of sync, with a JSON Replication.
const ReplicationTag = 0x5281

// Replication is what Metadata has no field for.
type Replication struct {
	// BelowMinISR stands for min.insync.replicas, whose value needs DescribeConfigs.
	BelowMinISR bool `json:"below_min_isr"`
	// Established counts the replicas without those that a reassignment is adding.
	Established int `json:"established"`
}
