package meta

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// groupIDBytesMax bounds the id of a group that has configurations, and groupsWithConfigsMax how many have some.
const (
	groupIDBytesMax      = 1024
	groupsWithConfigsMax = 10_000
)

// GroupConfigs are the configurations that were set on one group. A group need not exist to have some. Immutable.
type GroupConfigs struct {
	Group   string
	Configs map[string]string // never empty
}

// The settings of a group that its coordinator works by.
var (
	GroupSessionTimeout = &ConfigKey{Name: "consumer.session.timeout.ms", Type: ConfigInt, Default: "45000", check: atLeast(1),
		Synonyms:      same("group.consumer.session.timeout.ms"),
		Documentation: "Session timeout of this consumer group, in milliseconds."}
	GroupHeartbeatInterval = &ConfigKey{Name: "consumer.heartbeat.interval.ms", Type: ConfigInt, Default: "5000", check: atLeast(1),
		Synonyms:      same("group.consumer.heartbeat.interval.ms"),
		Documentation: "Heartbeat interval of this consumer group, in milliseconds."}
	GroupAssignmentInterval = &ConfigKey{Name: "consumer.assignment.interval.ms", Type: ConfigInt, Default: "1000", check: atLeast(0),
		Synonyms:      same("group.consumer.assignment.interval.ms"),
		Documentation: "Minimum interval between assignments of this consumer group if it has more than 100 members, in milliseconds."}
)

// groupConfigs has every configuration of groups.
var groupConfigs = newConfigTable(dynamic(slices.Concat(consumerConfigsOfGroup, shareGroupConfigs, streamsGroupConfigs)))

var consumerConfigsOfGroup = []*ConfigKey{GroupSessionTimeout, GroupHeartbeatInterval, GroupAssignmentInterval}

type groupLimit struct{ min, max string }

// groupLimits names the broker configurations that bound those of groups, by these.
var groupLimits = withShareLimits(map[string]groupLimit{
	GroupSessionTimeout.Name:     {"group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	GroupHeartbeatInterval.Name:  {"group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
	GroupAssignmentInterval.Name: {"group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"},
})

// GroupConfigKeys returns every configuration of groups, in name order. The slice must not be changed.
func GroupConfigKeys() []*ConfigKey { return groupConfigs }

// GroupConfigKey returns the configuration of groups of that name.
func GroupConfigKey(name string) (*ConfigKey, bool) { return groupConfigs.lookup(name) }

// GroupConfigs returns what was set on a group; nil when nothing was. The map must not be changed.
func (i *Image) GroupConfigs(group string) map[string]string {
	at, found := slices.BinarySearchFunc(i.groupConfigs, group, compareGroupConfigsID)
	if !found {
		return nil
	}
	return i.groupConfigs[at].Configs
}

// GroupsWithConfigs returns all groups on which something is set, in the order of their ids. The slice must not be changed.
func (i *Image) GroupsWithConfigs() []*GroupConfigs { return i.groupConfigs }

// GroupSetting returns a number that was set on a group. What is stored was checked, so that what is none
// is of another version, and not set.
func (i *Image) GroupSetting(group string, key *ConfigKey) (value int64, set bool) {
	text, set := i.GroupConfigs(group)[key.Name]
	if !set {
		return 0, false
	}
	value, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return value, err == nil
}

func compareGroupConfigsID(g *GroupConfigs, group string) int { return strings.Compare(g.Group, group) }

func compareGroupConfigs(a, b *GroupConfigs) int { return strings.Compare(a.Group, b.Group) }

// checkGroup says why there can be no configurations of a group of that id.
func (i *Image) checkGroup(group string) error {
	switch {
	case group == "":
		return fmt.Errorf("%w: default group resources are not allowed", ErrInvalidRequest)
	case len(group) > groupIDBytesMax:
		return fmt.Errorf("%w: the group id is longer than %d bytes", ErrInvalidRequest, groupIDBytesMax)
	case len(i.groupConfigs) >= groupsWithConfigsMax && i.GroupConfigs(group) == nil:
		return fmt.Errorf("%w: limit of %d groups with configuration overrides reached", ErrInvalidRequest, groupsWithConfigsMax)
	}
	return nil
}

// putGroupConfigs stores what is set on a group; nothing is no entry.
func (c *change) putGroupConfigs(group string, configs map[string]string) {
	if len(configs) == 0 {
		c.next.groupConfigs = without(c.next.groupConfigs, group, compareGroupConfigsID)
	} else {
		c.next.groupConfigs = with(c.next.groupConfigs, group, compareGroupConfigsID, &GroupConfigs{Group: group, Configs: configs})
	}
	c.delta.GroupConfigsChanged = append(c.delta.GroupConfigsChanged, group)
}

// DescribeGroup returns what holds for key on a group on which configs are set.
func (d *Defaults) DescribeGroup(configs map[string]string, key *ConfigKey) ConfigValue {
	return d.describe(configs, ConfigSourceGroup, key)
}

// CheckGroupLimits says why what an alteration sets on a group is outside what this broker allows, or nil: a *ConfigError.
// Only the broker that is asked knows its limits, so this is no part of CheckAlteration; what was stored
// before they changed is brought inside them by whoever works by it.
func (d *Defaults) CheckGroupLimits(image *Image, a *ConfigAlteration) error {
	for n := range a.Changes {
		change := &a.Changes[n]
		limits, bounded := groupLimits[change.Name]
		if !bounded || change.Op == ConfigDelete {
			continue
		}
		if reason := between(d.brokerNumber(limits.min), d.brokerNumber(limits.max))(change.Value); reason != "" {
			return &ConfigError{Name: change.Name, Value: change.Value, Reason: reason + " (" + limits.min + ", " + limits.max + ")"}
		}
	}
	if err := d.checkStreamsGroup(image, a); err != nil {
		return err
	}
	if err := d.checkShareGroup(image, a); err != nil {
		return err
	}
	return d.checkSession(a.changed(image.GroupConfigs(a.Group)), GroupSessionTimeout, GroupHeartbeatInterval)
}

// checkSession says whether members that keep to the heartbeat interval keep their sessions.
func (d *Defaults) checkSession(configs map[string]string, timeout, interval *ConfigKey) error {
	session, heartbeat := d.groupNumber(configs, timeout), d.groupNumber(configs, interval)
	if session <= heartbeat {
		return &ConfigError{Name: timeout.Name, Value: strconv.FormatInt(session, 10),
			Reason: fmt.Sprintf("it must be more than %s, which is %d", interval.Name, heartbeat)}
	}
	return nil
}

// checkGroupDefaults holds what the broker has for groups without configurations against its own limits. Earlier
// releases ignored the defaults of share groups, so those cannot stop a broker and apply as they are.
func (d *Defaults) checkGroupDefaults() error {
	for _, key := range consumerConfigsOfGroup {
		limits, name := groupLimits[key.Name], key.Synonyms[0].Name
		value := d.brokerNumber(name)
		if least, most := d.brokerNumber(limits.min), d.brokerNumber(limits.max); value < least || value > most {
			return &ConfigError{Name: name, Value: strconv.FormatInt(value, 10), Reason: fmt.Sprintf("it must be from %d (%s) to %d (%s)", least, limits.min, most, limits.max)}
		}
	}
	return d.checkSession(nil, GroupSessionTimeout, GroupHeartbeatInterval)
}

func (d *Defaults) brokerNumber(name string) int64 {
	key, known := BrokerConfigKey(name)
	if !known {
		panic("meta: there is no broker configuration " + name)
	}
	return mustNumber(d.DescribeBroker(key).Value)
}

func (d *Defaults) groupNumber(configs map[string]string, key *ConfigKey) int64 {
	return mustNumber(d.DescribeGroup(configs, key).Value)
}

// mustNumber reads a number that was checked.
func mustNumber(text string) int64 {
	number, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		panic("meta: " + err.Error())
	}
	return number
}
