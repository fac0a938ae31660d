package group

import "ringlog/meta"

// StreamsConfig holds the broker's settings for streams groups (group.streams.*).
type StreamsConfig struct {
	numbers    map[*meta.ConfigKey]SettingMillis
	rackTags   string
	membersMax int
}

// NewStreamsConfig reads the settings from a broker's defaults. membersMax is group.streams.max.size.
func NewStreamsConfig(d *meta.Defaults, membersMax int) StreamsConfig {
	config := StreamsConfig{map[*meta.ConfigKey]SettingMillis{}, d.DescribeGroup(nil, meta.StreamsRackTags).Value, membersMax}
	for _, key := range []*meta.ConfigKey{meta.StreamsSessionTimeout, meta.StreamsHeartbeatInterval, meta.StreamsAssignmentInterval,
		meta.StreamsInitialDelay, meta.StreamsStandbyReplicas, meta.StreamsTaskOffsetInterval, meta.StreamsRecoveryLag} {
		value, least, most := d.StreamsRange(key)
		config.numbers[key] = SettingMillis{value, least, most}
	}
	return config
}

func (g *streamsGroup) setting(key *meta.ConfigKey) int64 {
	return g.machine.groupSetting(g.group.id, key, g.machine.config.Streams.numbers[key])
}

func (g *streamsGroup) heartbeatIntervalMillis() int64 {
	key := meta.StreamsHeartbeatInterval
	return g.machine.intervalWithin(g.setting(meta.StreamsSessionTimeout), g.group.id, key, g.machine.config.Streams.numbers[key])
}

func (g *streamsGroup) rackTags() []string {
	list, set := g.machine.image.GroupConfigs(g.group.id)[meta.StreamsRackTags.Name]
	if !set {
		list = g.machine.config.Streams.rackTags
	}
	return sortedNames(meta.ParseConfigList(list))
}
