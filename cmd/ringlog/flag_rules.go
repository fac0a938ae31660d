package main

// A flag that would have no effect is an error. Every command passes through checkFlags before it runs.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagRule says when a flag has an effect. A term is the name of a flag that does not have its default, name=value, or
// anArgument.
type flagRule struct {
	flag string
	// needs has terms of which one must hold, and excludes those of which none may.
	needs, excludes []string
	// only, unless nil, makes the flag a mode of its command. It has the terms that still apply, besides flagsOfEveryMode, so
	// that a flag which is added later is rejected in that mode.
	only []string
}

const anArgument = "an argument"

// flagsOfEveryMode concern the connection and the output.
var flagsOfEveryMode = []string{"json", "yes", "brokers", "timeout", "wait", "command-config", "client-option"}

var flagRules = map[string][]flagRule{
	"cluster balance":      {{flag: "cancel", only: []string{"execute"}}},
	"cluster decommission": {{flag: "cancel", only: []string{anArgument}}},
	"cluster logs adopt":   {{flag: "all", excludes: []string{"as", "log"}}},
	"cluster move":         {{flag: "cancel", only: []string{anArgument, "partition"}}},
	"consume": {
		{flag: "reader-timeout", needs: []string{"group", "queue"}},
		{flag: "key-delimiter", excludes: []string{"json", "format=json"}},
		{flag: "key-format", needs: []string{"key-delimiter", "json", "format", "search", "filter"}},
	},
	"disk drain": {{flag: "cancel", only: []string{anArgument, "broker"}}},
	"disk move":  {{flag: "cancel", only: []string{anArgument, "broker", "partition"}}},
	"dump": {
		{flag: "verify", only: []string{"data-dir", "records", "live"}},
		{flag: "records", needs: []string{anArgument, "verify"}, excludes: []string{"hex"}},
		{flag: "include-aborted", needs: []string{"records"}},
		{flag: "hex", needs: []string{anArgument}},
		{flag: "from", needs: []string{anArgument}},
		{flag: "until", needs: []string{anArgument}},
		{flag: "limit", needs: []string{anArgument}},
	},
	"perf run": {
		{flag: "list", only: []string{}},
		{flag: "dry-run", excludes: []string{"out", "html"}},
	},
	"plan": {
		{flag: "window", needs: []string{"brokers"}},
		{flag: "local-retention", needs: []string{"tiered", "preset=tiered", anArgument}},
		{flag: "peak-uploads", needs: []string{"tiered", "preset=tiered", anArgument}},
	},
	"produce": {
		{flag: "key-delimiter", excludes: []string{"key", "input=json", "input=whole"}},
		{flag: "keep-partitions", needs: []string{"input=json"}, excludes: []string{"partition"}},
	},
	// A selection may not move the position, so a later run would republish again.
	"queue redrive": {{flag: "source", excludes: []string{"skip-expired", "to"}}},
	"topic alter":   {{flag: "force", needs: []string{"partitions"}}},
}

// selectingFlags choose what a command works on. An empty value, as from an unset shell variable, must not select
// everything.
var selectingFlags = []string{"topic", "topics", "partition", "queue", "id", "log", "source", "offsets", "broker", "user", "ip", "owner", "name"}

func checkFlags(command *cobra.Command, arguments []string) error {
	line := flagLine{command, arguments}
	for _, name := range selectingFlags {
		if flag := command.Flags().Lookup(name); flag != nil && flag.Changed && isEmpty(flag) {
			return usageErrorf("--%s must not be empty", name)
		}
	}
	for _, rule := range flagRules[subcommandPath(command)] {
		if !line.holds(rule.flag) {
			continue
		}
		if rule.needs != nil && !slices.ContainsFunc(rule.needs, line.holds) {
			return usageErrorf("--%s needs %s", rule.flag, spellTerms(rule.needs...))
		}
		for _, term := range line.excludedBy(rule) {
			if line.holds(term) {
				return usageErrorf("--%s cannot be used with %s", rule.flag, spellTerms(term))
			}
		}
	}
	return nil
}

func isEmpty(flag *pflag.Flag) bool {
	if list, isList := flag.Value.(pflag.SliceValue); isList {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return flag.Value.Type() == "string" && flag.Value.String() == ""
}

// flagLine is a parsed command line.
type flagLine struct {
	command   *cobra.Command
	arguments []string
}

func (l flagLine) holds(term string) bool {
	if term == anArgument {
		return len(l.arguments) > 0
	}
	name, value, hasValue := strings.Cut(term, "=")
	flag := l.command.Flags().Lookup(name)
	if hasValue {
		return flag.Value.String() == value
	}
	// A function has no value to compare, and naming the default brokers makes plan observe them.
	return isInUse(l.command.Flags(), name) || flag.Changed && (flag.Value.Type() == "func" || name == "brokers")
}

func (l flagLine) excludedBy(rule flagRule) []string {
	if rule.only == nil {
		return rule.excludes
	}
	terms := []string{anArgument}
	l.command.Flags().VisitAll(func(flag *pflag.Flag) { terms = append(terms, currentFlagName(subcommandPath(l.command), flag.Name)) })
	return slices.DeleteFunc(terms, func(term string) bool {
		return term == rule.flag || slices.Contains(rule.only, term) || slices.Contains(flagsOfEveryMode, term)
	})
}

// spellTerms returns the terms as they are typed, as alternatives.
func spellTerms(terms ...string) string {
	var spelled []string
	for _, term := range terms {
		if term != anArgument {
			term = "--" + strings.Replace(term, "=", " ", 1)
		}
		spelled = append(spelled, term)
	}
	return strings.Join(spelled, " or ")
}

var (
	// overridableFlags follow the convention that the last value wins, so that a wrapper script can give them a default.
	// They say where a command connects, how long it waits and how it reports, and not what it does.
	overridableFlags = []string{"brokers", "admin", "timeout", "wait", "json", "format", "log-level"}
	// commandsOfSettings take layers of settings, of which the later wins, as with --set. A unit or an image has the
	// defaults, and its user appends to them.
	commandsOfSettings = []string{"serve", "doctor", "cluster dev", "plan", "perf"}
)

// takesLastValue reports whether a later value of the flag may replace an earlier one. A second configuration file may
// not, because it looks like a further layer, but would drop every setting of the first.
func takesLastValue(command *cobra.Command, flag *pflag.Flag) bool {
	isOfSettings := slices.ContainsFunc(commandsOfSettings, func(name string) bool {
		return strings.HasPrefix(subcommandPath(command)+" ", name+" ")
	})
	return slices.Contains(overridableFlags, flag.Name) || isOfSettings && flag.Name != "config"
}

// rejectRepeats keeps a second value of a flag from silently replacing the first.
func rejectRepeats(root *cobra.Command) {
	everyCommand(root, func(command *cobra.Command) {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			if _, isList := flag.Value.(pflag.SliceValue); !isList && !takesLastValue(command, flag) {
				flag.Value = &singleFlag{Value: flag.Value, name: flag.Name}
			}
		})
	})
}

// singleFlag takes one value, which may be repeated.
type singleFlag struct {
	pflag.Value
	name  string
	given *string
}

// Set implements pflag.Value.
func (f *singleFlag) Set(text string) error {
	if f.given == nil {
		f.given = &text
		return f.Value.Set(text)
	}
	if *f.given == text {
		return nil
	}
	before := f.String()
	if f.Type() == "func" || f.Value.Set(text) != nil || f.String() != before { // 60s and 1m are the same value
		return repeatedFlagError{f.name}
	}
	return nil
}

// repeatedFlagError does not quote the values, which may be passwords.
type repeatedFlagError struct{ name string }

func (e repeatedFlagError) Error() string {
	return fmt.Sprintf("--%s takes one value, but was given different ones", e.name)
}
