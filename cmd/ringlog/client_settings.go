package main

// A client file may be an application's consumer.properties or producer.properties. Each command applies the settings
// that change its result, or rejects them, and ignores the rest. A flag overrides -X, which overrides the file.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/hostport"
	"ringlog/meta"
)

// clientSetting is a setting of Kafka's clients that changes what a command does.
type clientSetting struct {
	// names has Java's name, and then librdkafka's if that differs.
	names []string
	// flag takes the value. Without a flag, values has only those that describe what the command does anyway.
	flag string
	// values maps the supported values, in lower case, to those of the flag. If it is nil, a flag takes any.
	values map[string]string
	// The setting does not matter with one of the flags of unless, or without one of the flags of onlyWith.
	unless, onlyWith []string
	// conflicts are the flags with which it is rejected.
	conflicts []string
	// reason says why other values are unsupported.
	reason string
}

const groupSetting = "group.id"

var (
	serversSettings = []string{"bootstrap.servers", "metadata.broker.list"}
	acksSetting     = clientSetting{names: []string{"acks", "request.required.acks"}, flag: "acks",
		values: map[string]string{"all": "all", "-1": "all", "1": "leader", "0": "none"}}
	codecSetting = clientSetting{names: []string{"compression.type", "compression.codec"}, flag: "codec",
		values: unchanged("none", "gzip", "snappy", "lz4", "zstd")}
)

// clientSettings lists the settings of each command, in the order in which they are applied.
var clientSettings = map[string][]clientSetting{
	"consume": {
		// A search would commit the records that it hides.
		{names: []string{groupSetting}, flag: "group", unless: []string{"queue"}, conflicts: []string{"partition", "search", "filter"}},
		{names: []string{"isolation.level"}, flag: "isolation", values: unchanged(readCommitted, readUncommitted), conflicts: []string{"queue"}},
		{names: []string{"auto.offset.reset"}, flag: "from", conflicts: []string{"queue"}, values: map[string]string{
			"earliest": "start", "smallest": "start", "beginning": "start", "latest": "end", "largest": "end", "end": "end"}},
		{names: []string{"enable.auto.commit"}, values: unchanged("true"), onlyWith: []string{"group", "queue"},
			reason: "consume commits what it prints, unless --group is ''"},
	},
	"produce": {
		acksSetting, codecSetting,
		// An interceptor may encrypt or redact records.
		{names: []string{"interceptor.classes"}, reason: "ringlog cannot run Java classes",
			values: unchanged("io.confluent.monitoring.clients.interceptor.monitoringproducerinterceptor")},
		{names: []string{"transactional.id"}, reason: "produce does not use transactions"},
		partitionerSetting,
		{names: []string{"partitioner.class"}, unless: []string{"partition", "keep-partitions"}, reason: "produce partitions by the key's murmur2 hash",
			values: unchanged("org.apache.kafka.clients.producer.internals.defaultpartitioner")},
		{names: []string{"partitioner.ignore.keys"}, unless: []string{"partition", "keep-partitions"}, reason: "produce partitions by key",
			values: unchanged("false")},
	},
	"perf produce": {acksSetting, codecSetting},
}

func unchanged(values ...string) map[string]string {
	same := map[string]string{}
	for _, value := range values {
		same[value] = value
	}
	return same
}

// clientSettingNames returns what a command takes from a client file and -X, besides TLS and SASL.
func clientSettingNames(command *cobra.Command) (names []string) {
	for _, setting := range clientSettings[subcommandPath(command)] {
		names = append(names, setting.names...)
	}
	return names
}

// applyClientSettings sets the flags that the command line has left alone.
func (app *application) applyClientSettings(command *cobra.Command) error {
	flags := command.Flags()
	if err := cmp.Or(app.checkSpelling(command), app.applyServers(flags)); err != nil {
		return err
	}
	for _, setting := range clientSettings[subcommandPath(command)] {
		name, value := app.clientSetting(setting.names)
		if value == "" || !setting.matters(flags) {
			continue
		}
		flagValue, err := setting.translate(value, flags)
		if other := setting.names[len(setting.names)-1]; !slices.Contains([]string{"", value}, app.auth.Setting(other)) {
			err = fmt.Errorf("%s is the same setting, and has another value", other)
		}
		if err == nil && name == groupSetting {
			err = checkFileGroup(value, flags)
		}
		if setting.flag == "from" && flagValue == "end" && isInUse(flags, "until") && !isInUse(flags, "group") {
			err = errors.New("without a group, it leaves nothing to print before --until")
		}
		if err != nil {
			return &failure{exitUsage, fmt.Errorf("client setting %s=%s: %w", name, printable(value), err), "to ignore the setting: -X " + name + "="}
		}
		if setting.flag == "" {
			continue
		}
		if err := flags.Set(setting.flag, flagValue); err != nil {
			return usageErrorf("client setting %s: %w", name, err)
		}
	}
	return nil
}

// checkSpelling rejects a name in the client file that is a slip away from one that the command would apply.
func (app *application) checkSpelling(command *cobra.Command) error {
	applied := slices.Concat(clientauth.Names(), serversSettings, clientSettingNames(command))
	for _, name := range app.auth.SettingNames() {
		if slices.Contains(applied, name) {
			continue
		}
		for _, meant := range applied {
			if isSlip(name, meant) && !app.auth.HasSetting(meant) {
				return &failure{exitUsage, fmt.Errorf("the client file has the unknown setting %s", printable(name)), "the closest name is " + meant}
			}
		}
	}
	return nil
}

// isSlip allows for case, other separators, and in a long name for one wrong letter or two swapped ones. Any more would
// match other settings of Kafka's clients.
func isSlip(name, meant string) bool {
	name = strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(name))
	distance := meta.EditDistance(name, meant)
	swapped := distance == 2 && slices.Equal(slices.Sorted(slices.Values([]byte(name))), slices.Sorted(slices.Values([]byte(meant))))
	return distance == 0 || len(meant) >= len(groupSetting) && (distance == 1 || swapped)
}

// clientSetting returns the first of a setting's names that has a value.
func (app *application) clientSetting(names []string) (name, value string) {
	for _, name := range names {
		if value := app.auth.Setting(name); value != "" {
			return name, value
		}
	}
	return "", ""
}

func (app *application) applyServers(flags *pflag.FlagSet) error {
	name, servers := app.clientSetting(serversSettings)
	if servers == "" || flags.Changed("brokers") || app.variable("RINGLOG_BROKERS") != "" {
		return nil
	}
	if addresses, err := hostport.ParseList(servers, hostport.KafkaPort); err != nil || len(addresses) == 0 {
		return &failure{exitUsage, fmt.Errorf("%s in the client file is not a list of host:port", name), "correct it, or pass --brokers"}
	}
	app.brokers = servers
	return nil
}

// checkFileGroup keeps a file that only the environment names from taking an application's records unasked.
func checkFileGroup(group string, flags *pflag.FlagSet) error {
	overrides, _ := flags.GetStringArray("client-option") // every command with a client file has the flag
	if slices.ContainsFunc(overrides, func(o string) bool { return strings.HasPrefix(o, groupSetting+"=") }) {
		return nil
	}
	if !flags.Changed("command-config") {
		return fmt.Errorf("it comes from RINGLOG_COMMAND_CONFIG; to commit offsets for that group, pass --group %s", printable(group))
	}
	return nil
}

func (s clientSetting) matters(flags *pflag.FlagSet) bool {
	inUse := func(flag string) bool { return isInUse(flags, flag) }
	if flags.Changed(s.flag) || slices.ContainsFunc(s.unless, inUse) {
		return false
	}
	return s.onlyWith == nil || slices.ContainsFunc(s.onlyWith, inUse)
}

func isInUse(flags *pflag.FlagSet, name string) bool {
	flag := flags.Lookup(name)
	return flag.Changed && flag.Value.String() != flag.DefValue
}

// translate returns the value for the flag.
func (s clientSetting) translate(value string, flags *pflag.FlagSet) (string, error) {
	for _, flag := range s.conflicts {
		if isInUse(flags, flag) {
			return "", fmt.Errorf("it cannot be used with --%s", flag)
		}
	}
	if strings.Contains(value, "${") {
		return "", errors.New("no config provider resolves its placeholder")
	}
	if s.flag != "" && s.values == nil {
		return value, nil
	}
	translated, supported := s.values[strings.ToLower(value)]
	if !supported {
		return "", fmt.Errorf("unsupported: %s", cmp.Or(s.reason, "use one of "+strings.Join(slices.Sorted(maps.Keys(s.values)), ", ")))
	}
	return translated, nil
}
