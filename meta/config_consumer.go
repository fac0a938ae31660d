package meta

import (
	"math"
	"strconv"
	"strings"
)

// consumerGroupConfigs are the broker's settings for consumer groups (KIP-848). Where a group may have its own value,
// they say what holds for the others, and within which limits.
var consumerGroupConfigs = []*ConfigKey{
	{Name: "group.consumer.session.timeout.ms", Type: ConfigInt, Default: "45000", check: atLeast(1),
		Documentation: "Session timeout of KIP-848 consumer groups, in milliseconds."},
	{Name: "group.consumer.min.session.timeout.ms", Type: ConfigInt, Default: "45000", check: atLeast(1),
		Documentation: "The shortest consumer.session.timeout.ms that a group may have."},
	{Name: "group.consumer.max.session.timeout.ms", Type: ConfigInt, Default: "60000", check: atLeast(1),
		Documentation: "The longest consumer.session.timeout.ms that a group may have."},
	{Name: "group.consumer.heartbeat.interval.ms", Type: ConfigInt, Default: "5000", check: atLeast(1),
		Documentation: "Heartbeat interval of KIP-848 consumer groups, in milliseconds."},
	{Name: "group.consumer.min.heartbeat.interval.ms", Type: ConfigInt, Default: "5000", check: atLeast(1),
		Documentation: "The shortest consumer.heartbeat.interval.ms that a group may have."},
	{Name: "group.consumer.max.heartbeat.interval.ms", Type: ConfigInt, Default: "15000", check: atLeast(1),
		Documentation: "The longest consumer.heartbeat.interval.ms that a group may have."},
	{Name: "group.consumer.assignment.interval.ms", Type: ConfigInt, Default: "1000", check: atLeast(0), Dynamic: true, feature: FeatureDynamicSettings,
		Documentation: "Minimum interval between assignments of a consumer group with more than 100 members, in milliseconds (KIP-1263). Smaller groups are assigned immediately."},
	{Name: "group.consumer.min.assignment.interval.ms", Type: ConfigInt, Default: "0", check: atLeast(0),
		Documentation: "The shortest consumer.assignment.interval.ms that a group may have."},
	{Name: "group.consumer.max.assignment.interval.ms", Type: ConfigInt, Default: "15000", check: atLeast(0),
		Documentation: "The longest consumer.assignment.interval.ms that a group may have."},
	{Name: "group.consumer.max.size", Type: ConfigInt, Default: strconv.Itoa(math.MaxInt32), check: atLeast(1),
		Documentation: "Maximum members of a KIP-848 consumer group."},
	{Name: "group.consumer.assignors", Type: ConfigList, Default: "uniform,range", check: someOf("uniform", "range"),
		Documentation: "Available server-side assignors. The first is the default."},
	{Name: "group.consumer.migration.policy", Type: ConfigString, Default: "bidirectional", check: anyCase("bidirectional", "upgrade", "downgrade", "disabled"),
		Documentation: "Whether a non-empty classic group is converted when a KIP-848 member joins (upgrade), and converted back when the last one leaves (downgrade)."},
}

// someOf accepts lists of the values named that are not empty.
func someOf(values ...string) func(string) string {
	check := listOf(values...)
	return func(value string) string {
		if len(ParseConfigList(value)) == 0 {
			return "it must not be empty"
		}
		return check(value)
	}
}

// anyCase is oneOf without regard to upper and lower case.
func anyCase(values ...string) func(string) string {
	check := oneOf(values...)
	return func(value string) string { return check(strings.ToLower(value)) }
}
