package node

import "ringlog/engine"

// Usage is what a partition of this broker was given and asked for since its log was opened, and what it
// holds: for metrics.
type Usage struct {
	engine.Usage
	// ProduceErrors counts batches that were refused; FetchErrors answers to consumers with an error in
	// place of records.
	ProduceErrors, FetchErrors int64
	// Fetches counts answers to consumers with records of the partition, FetchBytes their bytes.
	Fetches, FetchBytes int64
	// Start and HighWatermark are the first offset, and the one behind the last that consumers see.
	Start, HighWatermark int64
}

// Usage returns what a partition was given and holds; false when it has no replica here.
func (t *Topic) Usage(partition int32) (usage Usage, ok bool) {
	at := &t.logs[partition]
	if at.Counters == nil {
		return usage, false
	}
	usage.ProduceErrors, usage.FetchErrors = at.Counters.ProduceErrors.Load(), at.Counters.FetchErrors.Load()
	usage.Fetches, usage.FetchBytes = at.Counters.Fetches.Load(), at.Counters.FetchBytes.Load()
	if at.Log != nil { // else it is offline
		frontiers := at.Log.Frontiers()
		usage.Usage, usage.Start, usage.HighWatermark = at.Log.Usage(), frontiers.Start, frontiers.HighWatermark
	}
	return usage, true
}

// Counters returns the counters of a partition, or nil when there is no such one here.
func (t *Topic) Counters(partition int32) *PartitionCounters {
	if t == nil || partition < 0 || int(partition) >= len(t.logs) {
		return nil
	}
	return t.logs[partition].Counters
}

// LocalFrontiers returns the positions of this broker's replica of a partition, or false if it has no open one.
func (t *Topic) LocalFrontiers(partition int32) (engine.Frontiers, bool) {
	if log := t.LocalLog(partition); log != nil {
		return log.Frontiers(), true
	}
	return engine.Frontiers{}, false
}

// Add adds what another partition has.
func (u *Usage) Add(o *Usage) { u.addTimes(1, o) }

// Subtract takes away what o has.
func (u *Usage) Subtract(o *Usage) { u.addTimes(-1, o) }

func (u *Usage) addTimes(factor int64, o *Usage) {
	u.Batches += factor * o.Batches
	u.Records += factor * o.Records
	u.Bytes += factor * o.Bytes
	u.CopiedBytes += factor * o.CopiedBytes
	u.StoredBytes += factor * o.StoredBytes
	u.ProduceErrors += factor * o.ProduceErrors
	u.FetchErrors += factor * o.FetchErrors
	u.Fetches += factor * o.Fetches
	u.FetchBytes += factor * o.FetchBytes
	u.Start += factor * o.Start
	u.HighWatermark += factor * o.HighWatermark
}
