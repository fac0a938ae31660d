package adminwire

// Replication is what Metadata has no field for.
type Replication struct {
	// BelowMinISR stands for min.insync.replicas, whose value needs DescribeConfigs.
	BelowMinISR bool `json:"below_min_isr"`
	// Established counts the replicas without those that a reassignment is adding.
	Established int `json:"established"`
}
