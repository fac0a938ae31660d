package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagAliases lists the former names of flags, which stay valid in the commands that had them, and some names from rpk.
var flagAliases = []struct {
	name, alias, shorthand string
	commands               []string
}{
	{"all-configs", "all", "", []string{"config list"}},
	{"depth", "in-flight", "", []string{"perf commit"}},
	{"file-bytes", "space-bytes", "", []string{"perf commit"}},
	{"from", "from-offset", "", []string{"perf consume"}},
	{"from", "offset", "o", []string{"consume"}},
	{"give-up-after", "max-duration", "", []string{"topic accept-gap"}},
	{"limit", "top", "", []string{"topic hot"}},
	{"nodes", "broker-count", "", []string{"plan"}},
	{"remote-credentials", "credentials", "", []string{"tier export"}},
	{"remote-url", "url", "", []string{"tier export"}},
	{"replication-factor", "replicas", "", []string{"perf beside", "perf produce", "perf run", "perf scale", "plan", "topic create"}},
	{"set", "config", "c", []string{"topic create"}},
	{"until", "to", "", []string{"dump"}},
}

// subcommandPath is a command's path without the program's name.
func subcommandPath(command *cobra.Command) string {
	_, name, _ := strings.Cut(command.CommandPath(), " ")
	return name
}

// currentFlagName resolves an alias, and returns any other name unchanged.
func currentFlagName(command, name string) string {
	for _, row := range flagAliases {
		if row.alias == name && slices.Contains(row.commands, command) {
			return row.name
		}
	}
	return name
}

// usedFlagName returns the name under which the command line has set a flag.
func usedFlagName(flag *pflag.Flag) string {
	if spelling, ok := flag.Value.(flagSpelling); ok {
		return spelling.usedName
	}
	return flag.Name
}

// acceptAliases adds the flags of flagAliases. Commands need to check only the current name.
func acceptAliases(root *cobra.Command) {
	everyCommand(root, func(command *cobra.Command) {
		for _, row := range flagAliases {
			if !slices.Contains(row.commands, subcommandPath(command)) {
				continue
			}
			flag := command.Flags().Lookup(row.name)
			shared := &aliasedFlag{Value: flag.Value, flag: flag}
			flag.Value = flagSpelling{shared, row.name}
			if flag.DefValue == "[]" {
				flag.DefValue = "" // help omits an empty list only for pflag's own types
			}
			usage := "alias of --" + row.name
			if operand, _ := pflag.UnquoteUsage(flag); strings.Contains(flag.Usage, "`") {
				usage += " `" + operand + "`"
			}
			command.Flags().AddFlag(&pflag.Flag{Name: row.alias, Shorthand: row.shorthand, Usage: usage,
				Value: flagSpelling{shared, row.alias}, NoOptDefVal: flag.NoOptDefVal})
		}
	})
}

// aliasedFlag is the state that a flag and its alias share.
type aliasedFlag struct {
	pflag.Value
	flag     *pflag.Flag
	usedName string
}

// flagSpelling is the value of an aliased flag under one of its names.
type flagSpelling struct {
	*aliasedFlag
	name string
}

// Set implements pflag.Value.
func (f flagSpelling) Set(text string) error {
	if f.usedName != "" && f.usedName != f.name {
		return fmt.Errorf("--%s and --%s are the same flag; use only --%s", f.usedName, f.name, f.flag.Name)
	}
	f.usedName, f.flag.Changed = f.name, true
	return f.Value.Set(text)
}
