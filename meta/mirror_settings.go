package meta

import (
	"fmt"
	"slices"
)

// MirroredSettings are the topic settings that follow a mirror's source. Replication, tiering and fsync settings describe a
// cluster and never do.
var MirroredSettings = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "ringlog.retention.strict", "ringlog.retention.timestamp", "segment.bytes", "segment.ms",
	"delete.retention.ms", "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes", "compression.type",
	"message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms", "errors.deadletterqueue.group.enable",
}

// KeepsSettings reports whether a partition has stopped for good, so that the topic no longer takes the source's settings.
func (t *TopicMirror) KeepsSettings() bool {
	return slices.ContainsFunc(t.Partitions, func(p MirrorPartition) bool { return p.Fault != NoMirrorFault })
}

// CheckMirroredSettings rejects a change that the topic's mirror would revert. It accepts a value that is set again, as
// tools do that apply a whole configuration.
func (i *Image) CheckMirroredSettings(a *ConfigAlteration) error {
	topic, found := i.TopicByID(a.Topic)
	if a.Scope != ConfigOfTopic || !found || !topic.ReadOnly() || topic.Mirror.Name == "" || topic.Mirror.KeepsSettings() {
		return nil
	}
	after := a.changed(topic.Configs)
	for _, name := range MirroredSettings {
		if value, copied := topic.Configs[name]; copied && after[name] != value {
			return fmt.Errorf("%w: mirror %s copies %s of %s from the source, and would revert this change; change it at the source, or first promote the mirror or fail over",
				ErrMirrored, topic.Mirror.Name, name, topic.Name)
		}
	}
	return nil
}
