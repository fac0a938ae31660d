package queuetag

import "ringlog/group/share"

// Export, on a group of a DescribeShareGroupOffsets request, asks for Exported on each topic of the response. On a group
// of an OffsetFetch request, it asks for Commit on each partition.
type Export struct{}

// Exported is what a mirror copies of a queue in one topic, by partition.
type Exported map[int32]Progress

// Origin is on each topic of any other response that a mirror has created.
type Origin struct {
	// TopicID is the id at the source, which copied dead letters name.
	TopicID string `json:"topic_id"`
}

// Progress is valid unless Error is set.
type Progress struct {
	share.Progress
	Error string `json:"error,omitempty"`
}
