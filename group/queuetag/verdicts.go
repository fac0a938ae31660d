package queuetag

// VerdictsMax bounds Verdicts.Jobs.
const VerdictsMax = 10_000

// Verdicts adds to the releases and rejections of a connection what Kafka's protocol cannot say. It is for a worker
// whose Kafka client cannot tag its own acknowledgements. It travels in a ShareAcknowledge request of its own, without
// a session, which other brokers reject. It holds until the next one on that connection.
type Verdicts struct {
	Jobs []JobVerdict `json:"jobs,omitempty"`
	// Others applies to the jobs that are not listed.
	Others Verdict `json:"others,omitzero"`
}

// Verdict has the details of a release or a rejection.
type Verdict struct {
	// Postpone turns a release into a share.Postpone.
	Postpone    bool   `json:"postpone,omitempty"`
	DelayMillis int64  `json:"delay_ms,omitempty"`
	Reason      string `json:"reason,omitempty"`
}

// JobID names a record.
type JobID struct {
	Topic     [16]byte `json:"topic"`
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
}

// JobVerdict is the Verdict on one job.
type JobVerdict struct {
	JobID
	Verdict
}

// UndecodedReason is the reason of the releases that the Kafka client of the ringlog command sends by itself.
const UndecodedReason = "released by ringlog consume, which could not decode or print the job"
