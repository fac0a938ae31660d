package node

import (
	"fmt"
	"math"
	"sync/atomic"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// Topic is a topic as this broker serves it, with its logs. It is immutable; a
// change of the topic makes another.
type Topic struct {
	*meta.Topic
	// Config is what holds for the topic, set on it or by default.
	Config meta.TopicConfig

	logs []PartitionLog // by partition number
	// codec is what batches are stored in, when recompress is set: then they are compressed anew
	// if they come in another.
	codec      record.Codec
	recompress bool
	// takesLetters caches TakesDeadLetters for fetches.
	takesLetters bool
}

// NewTopic returns a topic without open logs. The reconciler fills in Logs before it puts the topic into the Table.
func NewTopic(topic *meta.Topic, config meta.TopicConfig) *Topic {
	t := &Topic{Topic: topic, Config: config, logs: make([]PartitionLog, len(topic.Partitions)), takesLetters: topic.TakesDeadLetters()}
	t.codec, t.recompress = compressions[config.Compression]
	return t
}

func (t *Topic) Logs() []PartitionLog { return t.logs }
func (t *Topic) Codec() record.Codec  { return t.codec }
func (t *Topic) Recompresses() bool   { return t.recompress }
func (t *Topic) TakesLetters() bool   { return t.takesLetters }

// PartitionLog is what this broker has of a partition.
type PartitionLog struct {
	// Log is nil when the partition has no replica here, when its creation is deferred, or when Err says why
	// it could not be opened.
	Log      *engine.Log
	Err      error
	Deferred bool
	// Late says that the log waits for its disk. It is then deferred, or Err is the broker's errDiskStalled.
	Late bool
	// Counters is nil when the partition has no replica here.
	Counters *PartitionCounters
}

// OnlineLog returns this broker's log of an existing partition, unless it is offline or not open yet.
func (t *Topic) OnlineLog(id int32) (*engine.Log, error) {
	at := t.logs[id]
	if at.Err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLogOffline, at.Err)
	}
	if at.Log == nil {
		return nil, ErrNotLeader
	}
	if err := at.Log.DiskErr(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLogOffline, err)
	}
	return at.Log, nil
}

// LocalLog returns the open log of a partition, whatever its role, or nil.
func (t *Topic) LocalLog(partition int32) *engine.Log {
	if t == nil || partition < 0 || int(partition) >= len(t.logs) {
		return nil
	}
	return t.logs[partition].Log
}

// PartitionCounters are what of a broker.Usage the broker counts itself. They outlive the Topic that they hang on:
// each change of a topic makes another. The padding keeps partitions of different shards
// from writing to one cache line.
type PartitionCounters struct {
	ProduceErrors, FetchErrors atomic.Int64
	Fetches, FetchBytes        atomic.Int64
	_                          [32]byte
}

// compressions are the values of compression.type but producer, which stores batches
// as they came.
var compressions = map[string]record.Codec{"uncompressed": record.CodecNone, "gzip": record.CodecGzip, "snappy": record.CodecSnappy,
	"lz4": record.CodecLZ4, "zstd": record.CodecZstd}

// LogConfig is what an engine log needs to know of a topic's configuration. Where zero is a topic's
// "at once" or "nothing", it is the engine's "not said": one stands for it, which is the same to anybody.
func LogConfig(c *meta.TopicConfig) engine.LogConfig {
	if c.Tier.Enabled {
		return tieredLogConfig(*c)
	}
	keep := c.Keep()
	return engine.LogConfig{
		SegmentBytes:       c.SegmentBytes,
		SegmentMillis:      keep.SegmentMillis,
		RetentionMillis:    oneForZero(keep.RetentionMillis),
		RetentionBytes:     oneForZero(c.RetentionBytes),
		IndexIntervalBytes: c.IndexIntervalBytes,
		FlushMessages:      c.FlushMessages,
		FlushMillis:        c.FlushMillis,
		FileDeleteMillis:   oneForZero(c.FileDeleteMillis),
		Delete:             c.Delete && !c.DeleteHeld,
		RetentionByRecord:  c.RetentionByRecord,

		Compact:                c.Compact && !c.CompactHeld,
		DirtyRatioMin:          max(c.DirtyRatioMin, math.SmallestNonzeroFloat64),
		CompactionLagMinMillis: c.CompactionLagMinMillis,
		CompactionLagMaxMillis: c.CompactionLagMaxMillis,
		TombstoneMillis:        oneForZero(c.TombstoneMillis),

		MirroredBelow:       c.MirroredBelow,
		SegmentJitterMillis: c.SegmentJitterMillis,
	}
}

func oneForZero(value int64) int64 {
	if value == 0 {
		return 1
	}
	return value
}

// tieredLogConfig leaves deletion to package tier. Segments still roll in time to be uploaded and deleted.
func tieredLogConfig(c meta.TopicConfig) engine.LogConfig {
	local := c.Tier.LocalMillis
	c.Tier = meta.TierConfig{}
	config := LogConfig(&c)
	config.Delete, config.Compact = false, false
	if local >= 0 {
		config.SegmentMillis = min(config.SegmentMillis, max(local, c.RetentionCheckMillis, 1)) // not an object per batch
	}
	return config
}

// RetainedSince estimates the time from which retention.ms counts for the record at offset, which
// has the given timestamp. Unless the topic counts from timestamps, that is the time of its append:
// between the first and the last batch of its segment, whatever its producer's clock says.
func (t *Topic) RetainedSince(status *engine.LogStatus, offset, timestamp int64) int64 {
	if t.Config.RetentionByRecord && timestamp >= 0 {
		return timestamp
	}
	for i := range status.Segments {
		if s := &status.Segments[i]; offset < s.NextOffset && s.AppendedMillis > 0 {
			return min(max(timestamp, s.CreatedMillis), s.AppendedMillis)
		}
	}
	return timestamp
}
