package queuetag

// Watch turns a ShareFetch into a watch, which locks nothing and ends when a partition has jobs. The request opens a
// session of its own and names no topics, so a broker that ignores the tag locks nothing either.
type Watch struct {
	Partitions []PartitionID `json:"partitions"`
}

// PartitionID names a partition.
type PartitionID struct {
	Topic     [16]byte `json:"topic"`
	Partition int32    `json:"partition"`
}

// Watched is the result of a Watch.
type Watched struct {
	// Quiet says that the whole wait has passed without a job or an error.
	Quiet bool `json:"quiet,omitempty"`
}
