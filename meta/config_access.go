package meta

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// accessConfigs are broker settings that turn clients away or switch a service off.
var accessConfigs = []*ConfigKey{
	{Name: "max.connections.per.ip.overrides", Type: ConfigString, check: hostLimits, Dynamic: true, feature: FeatureDynamicSettings, decider: DecidedByEachNode,
		Documentation: "Limits that replace max.connections.per.ip for some addresses or host names, such as 10.0.0.7:200,build1:0. Names are looked up when the setting is applied."},
	{Name: "connection.failed.authentication.delay.ms", Type: ConfigInt, Default: "100", check: between(0, 5000), decider: DecidedByEachNode,
		Documentation: "How long a failed SASL login takes, in milliseconds."},
	{Name: "group.coordinator.rebalance.protocols", Type: ConfigList, Default: "classic,consumer,streams", check: rebalanceProtocols,
		Documentation: "Without consumer or streams in this list, members of that protocol are rejected. Share groups do not depend on it."},
	{Name: "log.cleaner.enable", Type: ConfigBoolean, Default: "true",
		Documentation: "Whether compacted topics are compacted."},
}

// HostLimit is one entry of max.connections.per.ip.overrides.
type HostLimit struct {
	Host  string // a name or an IP address
	Limit int
}

// ParseHostLimits reads a list of host:limit.
func ParseHostLimits(value string) (limits []HostLimit, err error) {
	for _, item := range ParseConfigList(value) {
		at := strings.LastIndexByte(item, ':')
		limit, err := strconv.ParseUint(strings.TrimSpace(item[at+1:]), 10, 31)
		if at < 1 || err != nil {
			return nil, errors.New("it must be a comma-separated list of host:limit")
		}
		limits = append(limits, HostLimit{strings.Trim(item[:at], "[] "), int(limit)})
	}
	return limits, nil
}

func hostLimits(value string) string {
	if _, err := ParseHostLimits(value); err != nil {
		return err.Error()
	}
	return ""
}

func rebalanceProtocols(value string) string {
	if value = strings.ToLower(value); !slices.Contains(ParseConfigList(value), "classic") {
		return "it must contain classic"
	}
	return listOf("classic", "consumer", "share", "streams")(value)
}
