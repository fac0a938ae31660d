package main

// A command with many flags lists them under headings, in its help and in the manual.

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const groupAnnotation = "ringlog_group"

// groupFlags puts each flag under the heading that starts at it or before it. starts has the headings by flag name.
func groupFlags(flags *pflag.FlagSet, starts map[string]string) {
	var heading string
	flags.VisitAll(func(flag *pflag.Flag) {
		if next, ok := starts[flag.Name]; ok {
			heading = next
		}
		_ = flags.SetAnnotation(flag.Name, groupAnnotation, []string{heading}) // the flag exists
	})
}

// groupedFlagUsages lists the flags without a heading first. An alias is in the group of its flag.
func groupedFlagUsages(command *cobra.Command, columns int) string {
	flags, headings := command.LocalFlags(), []string{""}
	headingOf := func(flag *pflag.Flag) string {
		return strings.Join(flags.Lookup(currentFlagName(subcommandPath(command), flag.Name)).Annotations[groupAnnotation], "")
	}
	flags.VisitAll(func(flag *pflag.Flag) {
		if heading := headingOf(flag); !slices.Contains(headings, heading) {
			headings = append(headings, heading)
		}
	})
	var text strings.Builder
	for _, heading := range headings {
		var group pflag.FlagSet
		flags.VisitAll(func(flag *pflag.Flag) {
			if headingOf(flag) == heading {
				group.AddFlag(printedFlag(flag))
			}
		})
		if heading != "" {
			text.WriteString("\n" + heading + ":\n")
		}
		text.WriteString(group.FlagUsagesWrapped(columns))
	}
	return text.String()
}

// printedFlag returns a copy of a flag for help, in which pflag does not append "[=true|false]" to the name of a switch.
func printedFlag(flag *pflag.Flag) *pflag.Flag {
	printed := *flag
	if single, is := flag.Value.(*singleFlag); is {
		printed.Value = single.Value // pflag decides by its own types whether to show a default
	}
	if flag.Value.Type() == "bool" {
		printed.Value = struct{ pflag.Value }{flag.Value} // hides IsBoolFlag
	}
	return &printed
}
