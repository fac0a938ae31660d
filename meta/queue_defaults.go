package meta

// QueueDefaults says which defaults a share group has for the settings that are not set on it. Its first worker decides
// that, and its coordinator stores the number.
type QueueDefaults uint8

const (
	// QueueDefaultsKafka is for a queue that one of Kafka's clients has started, or that predates FeatureQueueDefaults.
	QueueDefaultsKafka QueueDefaults = 0
	// QueueDefaultsUndecided is for a queue that has had no worker. Kafka's values apply meanwhile.
	QueueDefaultsUndecided QueueDefaults = 1
	// QueueDefaultsRinglog is for a queue that a native, HTTP or command-line worker has started.
	QueueDefaultsRinglog QueueDefaults = 2
	// QueueDefaultsRinglogLatest is QueueDefaultsRinglog for a queue whose first worker chose to skip the existing records.
	// It needs FeatureQueueAtEnd.
	QueueDefaultsRinglogLatest QueueDefaults = 3
)

// ringlogQueueDefaults has the values in which QueueDefaultsRinglog differs.
var ringlogQueueDefaults = map[*ConfigKey]string{
	ShareOffsetReset: "earliest",
	ShareIsolation:   "read_committed",
	ShareBackoff:     "1000",
}

// String returns the name that operators see.
func (q QueueDefaults) String() string {
	switch q {
	case QueueDefaultsUndecided:
		return "undecided"
	case QueueDefaultsRinglog:
		return "ringlog"
	case QueueDefaultsRinglogLatest:
		return "ringlog-latest"
	}
	return "kafka"
}

// IsRinglog reports whether one of Ringlog's own workers has started the queue.
func (q QueueDefaults) IsRinglog() bool {
	return q == QueueDefaultsRinglog || q == QueueDefaultsRinglogLatest
}

// Key returns key, or a copy of it with the queue's default.
func (q QueueDefaults) Key(key *ConfigKey) *ConfigKey {
	value, differs := ringlogQueueDefaults[key]
	if !differs || !q.IsRinglog() || key == ShareOffsetReset && q == QueueDefaultsRinglogLatest {
		return key
	}
	own := *key
	own.Default = value
	return &own
}

// DependsOnQueueDefaults reports whether the default of a group setting differs between queues.
func DependsOnQueueDefaults(key *ConfigKey) bool {
	_, differs := ringlogQueueDefaults[key]
	return differs
}
