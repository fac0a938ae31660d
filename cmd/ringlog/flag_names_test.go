package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/server/servertest"
)

func findCommand(t *testing.T, name string) (found *cobra.Command) {
	documented(func(command *cobra.Command) {
		if subcommandPath(command) == name {
			found = command
		}
	})
	if found == nil {
		t.Fatalf("there is no command %q", name)
	}
	return found
}

func TestFlagsHaveOneName(t *testing.T) {
	// In these commands, the name of an alias means something else.
	otherMeanings := map[string][]string{
		"all":      {"cluster logs adopt", "cluster logs drop", "doctor", "salvage drop", "salvage export", "salvage replay", "txn list"},
		"config":   {"doctor", "serve"},
		"replicas": {"disk list"},
		"to":       {"cluster move", "disk move", "group reset", "queue redrive", "queue reset", "salvage replay", "topic trim"},
	}
	nameByUsage := map[string]string{}
	documented(func(command *cobra.Command) {
		name := subcommandPath(command)
		for _, row := range flagAliases {
			if command.Flags().Lookup(row.alias) != nil && !slices.Contains(row.commands, name) && !slices.Contains(otherMeanings[row.alias], name) {
				t.Errorf("%s: rename --%s to --%s, or list it in otherMeanings", name, row.alias, row.name)
			}
			if slices.Contains(row.commands, name) && slices.Contains(strings.Fields(command.Long+" "+command.Example), "--"+row.alias) {
				t.Errorf("%s: the help uses the alias --%s", name, row.alias)
			}
		}
		command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			if other, ok := nameByUsage[flag.Usage]; ok && other != flag.Name {
				t.Errorf("%s: --%s has the same description as --%s", name, flag.Name, other)
			}
			nameByUsage[flag.Usage] = flag.Name
		})
	})
}

func TestFlagAliasesSetTheFlagAndExcludeIt(t *testing.T) {
	for _, row := range flagAliases {
		for _, name := range row.commands {
			current, former := findCommand(t, name).Flags(), findCommand(t, name).Flags()
			value := "7"
			if special, ok := map[string]string{"all-configs": "true", "give-up-after": "1d", "file-bytes": "1MiB"}[row.name]; ok {
				value = special
			}
			if current.Set(row.name, value) != nil || former.Set(row.alias, value) != nil || !former.Changed(row.name) ||
				current.Lookup(row.name).Value.String() != former.Lookup(row.name).Value.String() {
				t.Errorf("%s: --%s does not act as --%s", name, row.alias, row.name)
			}
			if err := former.Set(row.alias, value); err != nil {
				t.Errorf("%s: repeating --%s: %v", name, row.alias, err)
			}
			if current.Set(row.alias, value) == nil || former.Set(row.name, value) == nil {
				t.Errorf("%s accepts --%s together with --%s", name, row.alias, row.name)
			}
		}
	}
	plan := func(flags string) string { return succeed(t, script{}, "", strings.Fields("plan --json "+flags)...) }
	sources := strings.NewReplacer(`"--replication-factor"`, `"--replicas"`, `"--nodes"`, `"--broker-count"`)
	if got := plan("--replicas 2 --broker-count 9"); got != sources.Replace(plan("--replication-factor 2 --nodes 9")) || got == plan("--nodes 9") {
		t.Error("plan does not apply its aliases, or reports another name as the source")
	}
}

func TestFlagYesIsAcceptedByDestructiveCommands(t *testing.T) {
	// Each entry is the path of a command, its first word if it stands for all below, or its last word.
	harmless := []string{"completion", "perf", "describe", "export", "get", "list", "show", "status",
		"consume", "doctor", "drill", "dump", "lag", "plan", "produce", "ready", "serve", "settings", "stalls", "version",
		"acl create", "clients subscribe", "cluster dev", "cluster voters add", "mirror create", "mirror pause", "mirror resume",
		"mirror set", "quota set", "tier held", "tier verify", "token create", "token renew", "topic create", "topic hot"}
	documented(func(command *cobra.Command) {
		name := subcommandPath(command)
		first, _, _ := strings.Cut(name, " ")
		if command.HasSubCommands() || slices.Contains(harmless, name) || slices.Contains(harmless, first) || slices.Contains(harmless, command.Name()) {
			return
		}
		if err := command.ParseFlags([]string{"--yes", "-y"}); err != nil {
			t.Errorf("%s: %v; add the command to unpromptedCommands, or to harmless", name, err)
		}
	})
}

func TestFlagYesDoesNotExecuteADryRun(t *testing.T) {
	broker := servertest.Start(t, servertest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.KafkaAddrs()[0]}, interactive: true}
	do := func(line string) string { return succeed(t, s, "record\n", strings.Fields(line)...) }
	do("topic create orders -c retention.ms=1d")
	do("produce orders")
	do("group reset billing --topic orders --to beginning --execute")
	state := func() string {
		return do("group export billing") + do("consume orders --until end") + do("config get topic orders retention.ms")
	}
	before := state()
	do("group reset billing --to end --yes")
	do("topic trim orders --to end --dry-run --yes")
	do("config set topic orders retention.ms=2d --dry-run --yes")
	if after := state(); after != before {
		t.Errorf("before the dry runs:\n%s\nafter:\n%s", before, after)
	}
	do("group delete billing --yes")
	if groups := do("group list"); strings.Contains(groups, "billing") {
		t.Errorf("the group remains:\n%s", groups)
	}
}
