package meta

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// streamsSetting is the group setting streams.X, whose default is the broker's group.streams.X.
func streamsSetting(name string, of ConfigType, value string, check func(string) string, documentation string) *ConfigKey {
	return &ConfigKey{Name: "streams." + name, Type: of, Default: value, check: check, Synonyms: same("group.streams." + name), Documentation: documentation}
}

// The settings of a streams group (KIP-1071).
var (
	StreamsSessionTimeout = streamsSetting("session.timeout.ms", ConfigInt, "45000", atLeast(1),
		"Session timeout of streams group members, in milliseconds.")
	StreamsHeartbeatInterval = streamsSetting("heartbeat.interval.ms", ConfigInt, "5000", atLeast(1),
		"Heartbeat interval of streams group members, in milliseconds.")
	StreamsAssignmentInterval = streamsSetting("assignment.interval.ms", ConfigInt, "1000", atLeast(0),
		"Minimum interval between assignments of a streams group, in milliseconds.")
	StreamsInitialDelay = streamsSetting("initial.rebalance.delay.ms", ConfigInt, "3000", atLeast(0),
		"How long the first member of an empty streams group waits for others, in milliseconds.")
	StreamsStandbyReplicas = streamsSetting("num.standby.replicas", ConfigInt, "0", atLeast(0),
		"Standby copies of each stateful task.")
	StreamsTaskOffsetInterval = streamsSetting("task.offset.interval.ms", ConfigInt, "60000", atLeast(1),
		"How often members report the changelog offsets of their tasks, in milliseconds.")
	StreamsRecoveryLag = streamsSetting("acceptable.recovery.lag", ConfigLong, "10000", atLeast(0),
		"Changelog lag, in records, up to which a member regards a task as caught up.")
	StreamsRackTags = streamsSetting("rack.aware.assignment.tags", ConfigList, "", nil,
		"Client tags that name a failure domain. Copies of a task go to members with different values.")
)

var streamsSettings = []*ConfigKey{StreamsSessionTimeout, StreamsHeartbeatInterval, StreamsAssignmentInterval, StreamsInitialDelay,
	StreamsStandbyReplicas, StreamsTaskOffsetInterval, StreamsRecoveryLag, StreamsRackTags}

var streamsGroupConfigs = needFeature(FeatureStreamsGroups, slices.Concat(streamsSettings, []*ConfigKey{
	{Name: "streams.assignor.name", Type: ConfigString, Default: "sticky", check: oneOf("sticky"), Documentation: "The task assignor. Only sticky is available."},
	{Name: "streams.num.warmup.replicas", Type: ConfigInt, Default: "2", check: atLeast(0), Documentation: "Accepted without effect: the sticky assignor uses no warm-up tasks."},
	{Name: "streams.assignor.offload.enable", Type: ConfigBoolean, Default: "true", Documentation: "Accepted without effect."},
})...)

// streamsBounds are the broker settings that limit those of groups.
var streamsBounds = []struct {
	of          *ConfigKey
	name, value string
}{
	{StreamsSessionTimeout, "group.streams.min.session.timeout.ms", "45000"},
	{StreamsSessionTimeout, "group.streams.max.session.timeout.ms", "60000"},
	{StreamsHeartbeatInterval, "group.streams.min.heartbeat.interval.ms", "5000"},
	{StreamsHeartbeatInterval, "group.streams.max.heartbeat.interval.ms", "15000"},
	{StreamsAssignmentInterval, "group.streams.min.assignment.interval.ms", "0"},
	{StreamsAssignmentInterval, "group.streams.max.assignment.interval.ms", "15000"},
	{StreamsStandbyReplicas, "group.streams.max.standby.replicas", "2"},
	{StreamsTaskOffsetInterval, "group.streams.min.task.offset.interval.ms", "15000"},
}

func streamsBrokerConfigs() []*ConfigKey {
	keys := []*ConfigKey{{Name: "group.streams.max.size", Type: ConfigInt, Default: strconv.Itoa(math.MaxInt32), check: atLeast(1),
		Documentation: "Maximum members of a streams group."}}
	for _, key := range streamsSettings {
		keys = append(keys, &ConfigKey{Name: "group." + key.Name, Type: key.Type, Default: key.Default, check: key.check,
			Dynamic: key == StreamsAssignmentInterval, Documentation: key.Documentation})
	}
	for _, bound := range streamsBounds {
		keys = append(keys, &ConfigKey{Name: bound.name, Type: ConfigInt, Default: bound.value, check: bound.of.check,
			Documentation: "Limit for a group's " + bound.of.Name + "."})
	}
	return keys
}

// StreamsRange returns the broker's default for a numeric setting of streams groups, and the limits for a group's own value.
func (d *Defaults) StreamsRange(key *ConfigKey) (value, least, most int64) {
	most = math.MaxInt64
	for _, bound := range streamsBounds {
		if bound.of == key && strings.Contains(bound.name, ".min.") {
			least = d.brokerNumber(bound.name)
		} else if bound.of == key {
			most = d.brokerNumber(bound.name)
		}
	}
	return d.groupNumber(nil, key), least, most
}

// checkStreamsGroup checks the streams settings that an alteration touches against this broker's limits.
func (d *Defaults) checkStreamsGroup(image *Image, a *ConfigAlteration) error {
	session := false
	for _, change := range a.Changes {
		key, _ := GroupConfigKey(change.Name)
		session = session || key == StreamsSessionTimeout || key == StreamsHeartbeatInterval
		if change.Op == ConfigDelete || !slices.Contains(streamsSettings, key) || key.Type != ConfigInt {
			continue
		}
		_, least, most := d.StreamsRange(key)
		if reason := between(least, min(most, math.MaxInt32))(change.Value); reason != "" {
			return &ConfigError{Name: change.Name, Value: change.Value, Reason: reason + " (group.streams.min.*, group.streams.max.*)"}
		}
	}
	if !session {
		return nil
	}
	return d.checkSession(a.changed(image.GroupConfigs(a.Group)), StreamsSessionTimeout, StreamsHeartbeatInterval)
}
