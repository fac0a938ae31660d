package meta

import (
	"maps"
	"slices"
	"strconv"
)

const offsetsRetention = "offsets.retention.minutes"

// The settings that decide when data is deleted. A leader's deletions reach all replicas, so each broker applies the
// value that keeps data longest among all brokers.
var (
	// keptTopicSettings are topic settings whose default is a broker setting.
	keptTopicSettings = []string{"cleanup.policy", "delete.retention.ms", "local.retention.bytes", "local.retention.ms", "min.compaction.lag.ms",
		"retention.bytes", "retention.ms", "ringlog.retention.strict", "ringlog.retention.timestamp"}
	// expirySettings are durations after which a coordinator or a replica forgets something.
	expirySettings = []string{offsetsRetention, "producer.id.expiration.ms", "transactional.id.expiration.ms"}
)

// retentionNames has the broker names of these settings, and the check interval, which shortens strict retention.
var retentionNames = func() []string {
	names := append([]string{"log.retention.check.interval.ms"}, expirySettings...)
	for _, name := range keptTopicSettings {
		key, _ := topicConfigs.lookup(name)
		for _, synonym := range key.Synonyms {
			names = append(names, synonym.Name)
		}
	}
	return names
}()

// DecidesRetention reports whether a broker setting is one of which each broker applies the value that keeps data longest.
func DecidesRetention(name string) bool { return slices.Contains(retentionNames, name) }

// RetentionSettings are the static settings of one broker that decide when data is deleted. Absent ones have their default.
type RetentionSettings map[string]string

// retentionSettingsOf leaves out other settings, and values that only another release accepts.
func retentionSettingsOf(configs map[string]string) RetentionSettings {
	settings := RetentionSettings{}
	for _, name := range retentionNames {
		if value, set := configs[name]; set && CheckBrokerConfigs(map[string]string{name: value}) == nil {
			settings[name] = value
		}
	}
	return settings
}

// RetentionSettings returns what other brokers pass to WithPeers.
func (d *Defaults) RetentionSettings() RetentionSettings {
	return retentionSettingsOf(d.layers[len(d.layers)-1].configs)
}

// peerDefaults are the defaults of another broker.
type peerDefaults struct {
	id       int32
	defaults *Defaults
}

// WithPeers returns d with the static settings of other brokers, by id. After WithDynamic, Topic and Expiry return
// what keeps data longest. The Describe methods still return this broker's own values.
func (d *Defaults) WithPeers(peers map[int32]RetentionSettings) *Defaults {
	next := &Defaults{layers: d.layers, derived: d.derived, inherited: d.inherited}
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		next.peers = append(next.peers, peerDefaults{id, &Defaults{layers: []configLayer{{ConfigSourceBroker, retentionSettingsOf(peers[id])}}}})
	}
	return next
}

// findDiffering sets d.differing to one peer for each set of retention settings other than d's.
func (d *Defaults) findDiffering(image *Image) {
	if len(d.peers) == 0 {
		return
	}
	seen := [][]string{d.retentionValues()}
	for _, peer := range d.peers {
		defaults := peer.defaults.WithDynamic(image, peer.id)
		values := defaults.retentionValues()
		if !slices.ContainsFunc(seen, func(other []string) bool { return slices.Equal(other, values) }) {
			seen, d.differing = append(seen, values), append(d.differing, peerDefaults{peer.id, defaults})
		}
	}
}

func (d *Defaults) retentionValues() (values []string) {
	for _, name := range keptTopicSettings {
		values = append(values, configReader{defaults: d}.text(name))
	}
	for _, name := range retentionNames[:1+len(expirySettings)] {
		key, _ := BrokerConfigKey(name)
		values = append(values, d.DescribeBroker(key).Value)
	}
	return append(values, strconv.FormatBool(d.setsOffsetsRetention()))
}

// Topic returns what holds on topic, of which only Configs is asked. It parses
// text: callers on a hot path keep the answer for as long as they keep the *Topic.
func (d *Defaults) Topic(topic *Topic) TopicConfig {
	config := d.ownTopic(topic)
	for _, peer := range d.differing {
		config.keepAsLongAs(peer.defaults.ownTopic(topic))
	}
	return config
}

func (c *TopicConfig) keepAsLongAs(other TopicConfig) {
	c.DeleteHeld = c.DeleteHeld || c.Delete && !other.Delete
	c.CompactHeld = c.CompactHeld || c.Compact && !other.Compact
	c.RetentionMillis, c.RetentionBytes = higherLimit(c.RetentionMillis, other.RetentionMillis), higherLimit(c.RetentionBytes, other.RetentionBytes)
	c.Tier.LocalMillis, c.Tier.LocalBytes = higherLimit(c.Tier.LocalMillis, other.Tier.LocalMillis), higherLimit(c.Tier.LocalBytes, other.Tier.LocalBytes)
	c.TombstoneMillis = max(c.TombstoneMillis, other.TombstoneMillis)
	c.CompactionLagMinMillis = max(c.CompactionLagMinMillis, other.CompactionLagMinMillis)
	c.RetentionByRecord = c.RetentionByRecord && other.RetentionByRecord
	if c.RetentionStrict = c.RetentionStrict && other.RetentionStrict; c.RetentionStrict {
		c.RetentionCheckMillis = min(c.RetentionCheckMillis, other.RetentionCheckMillis) // Keep subtracts it
	}
}

// higherLimit compares limits for which a negative value is none.
func higherLimit(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return max(a, b)
}

// Expiry returns the highest value among the brokers of offsets.retention.minutes, producer.id.expiration.ms or
// transactional.id.expiration.ms.
func (d *Defaults) Expiry(name string) int64 {
	value := d.brokerNumber(name)
	for _, peer := range d.differing {
		value = max(value, peer.defaults.brokerNumber(name))
	}
	return value
}

// KeepsOverdueOffsets reports whether committed offsets stay beyond offsets.retention.minutes. They do unless every
// broker has that setting.
func (d *Defaults) KeepsOverdueOffsets() bool {
	return !d.setsOffsetsRetention() || slices.ContainsFunc(d.differing, func(peer peerDefaults) bool { return !peer.defaults.setsOffsetsRetention() })
}

func (d *Defaults) setsOffsetsRetention() bool {
	return slices.ContainsFunc(d.layers, func(layer configLayer) bool {
		_, set := layer.configs[offsetsRetention]
		return set
	})
}

// HeldSettings returns the settings whose own value does not apply because another broker keeps data longer, each with
// such a broker. Defaults of topic settings have the topic setting's name.
func (d *Defaults) HeldSettings() map[string]int32 {
	held := map[string]int32{}
	for _, peer := range d.differing {
		tiered := &Topic{Configs: map[string]string{remoteStorageEnable: "true"}}
		own := d.ownTopic(tiered)
		kept := own
		kept.keepAsLongAs(peer.defaults.ownTopic(tiered))
		differs := func(name string) bool {
			return configReader{defaults: d}.text(name) != configReader{defaults: peer.defaults}.text(name)
		}
		for name, longer := range map[string]bool{ // any order: the result is a map
			"cleanup.policy":              kept.DeleteHeld || kept.CompactHeld,
			"delete.retention.ms":         kept.TombstoneMillis != own.TombstoneMillis,
			"local.retention.bytes":       kept.Tier.LocalBytes != own.Tier.LocalBytes,
			"local.retention.ms":          kept.Tier.LocalMillis != own.Tier.LocalMillis,
			"min.compaction.lag.ms":       kept.CompactionLagMinMillis != own.CompactionLagMinMillis,
			"retention.bytes":             kept.RetentionBytes != own.RetentionBytes,
			"retention.ms":                kept.RetentionMillis != own.RetentionMillis,
			"ringlog.retention.strict":    kept.RetentionStrict != own.RetentionStrict,
			"ringlog.retention.timestamp": kept.RetentionByRecord != own.RetentionByRecord,
		} {
			if longer && differs(name) { // a local limit may only follow the total one
				held[name] = peer.id
			}
		}
		for _, name := range expirySettings {
			if peer.defaults.brokerNumber(name) > d.brokerNumber(name) {
				held[name] = peer.id
			}
		}
		if d.setsOffsetsRetention() && !peer.defaults.setsOffsetsRetention() {
			held[offsetsRetention] = peer.id
		}
	}
	return held
}
