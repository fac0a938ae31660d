package retention

import (
	"math"

	"ringlog/meta"
)

const unlimited = math.MaxInt64

// limits are the rules that a change adds or tightens on a topic. The others are unlimited.
type limits struct {
	// millis and bytes are those of retention.
	millis, bytes int64
	// compactMillis is the age from which compaction may remove a record.
	compactMillis int64
	// dropsRemote is set if the records that are only in tiered storage are deleted.
	dropsRemote bool
	// tiered is set if the topic has tiered storage before the change.
	tiered bool
	// byRecord is set if retention counts from record timestamps after the change.
	byRecord bool
}

func (l limits) any() bool {
	return l.millis != unlimited || l.bytes != unlimited || l.compactMillis != unlimited || l.dropsRemote
}

// stricterLimits compares two configurations. Local retention is left out: it removes only segments that have been uploaded.
func stricterLimits(before, after meta.TopicConfig) limits {
	l := limits{
		millis: unlimited, bytes: unlimited, compactMillis: unlimited,
		dropsRemote: before.Tier.Enabled && !after.Tier.Enabled, tiered: before.Tier.Enabled, byRecord: after.RetentionByRecord,
	}
	oldMillis, oldBytes := retentionOf(before)
	newMillis, newBytes := retentionOf(after)
	if newMillis < oldMillis || after.RetentionByRecord && !before.RetentionByRecord {
		l.millis = newMillis
	}
	if newBytes < oldBytes {
		l.bytes = newBytes
	}
	if !compacts(after) {
		return l
	}
	if !compacts(before) || after.CompactionLagMinMillis < before.CompactionLagMinMillis {
		l.compactMillis = after.CompactionLagMinMillis
	} else if after.TombstoneMillis < before.TombstoneMillis {
		l.compactMillis = after.TombstoneMillis
	}
	return l
}

func retentionOf(c meta.TopicConfig) (millis, bytes int64) {
	millis, bytes = unlimited, unlimited
	if !c.Delete || c.DeleteHeld {
		return millis, bytes
	}
	if c.RetentionMillis >= 0 {
		millis = c.Keep().RetentionMillis
	}
	if c.RetentionBytes >= 0 {
		bytes = c.RetentionBytes
	}
	return millis, bytes
}

func compacts(c meta.TopicConfig) bool { return c.Compact && !c.CompactHeld }
