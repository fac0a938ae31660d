package main

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const helpColumns = 80

var (
	// softBreak is a line break inside a paragraph: the next line is not indented or a list item.
	softBreak = regexp.MustCompile(`(\S)\n([^\s*-]|-\S)`)
	// label is what precedes the description of a command or flag, or else the indentation.
	label = regexp.MustCompile(`^( +\S.{0,44}?  +|  [a-z-]+ |\s*)`)
	// word and shellWord include the space before them. A shell word may have quoted parts.
	word      = regexp.MustCompile(`\s*\S+`)
	shellWord = regexp.MustCompile(`\s*(#.*|(--\S+ )?('[^']*'|"[^"]*"|\S)+)`)
)

// fitHelp wraps the help of every command to helpColumns, however its source is wrapped.
func fitHelp(root *cobra.Command) {
	root.SetHelpFunc(func(command *cobra.Command, _ []string) {
		description := command.Short
		if command.Long != "" {
			description = softBreak.ReplaceAllString(strings.TrimSpace(command.Long), "$1 $2")
		}
		usage := strings.Replace(command.UsageString(), command.LocalFlags().FlagUsages(), groupedFlagUsages(command, 0), 1)
		var inherited pflag.FlagSet
		command.InheritedFlags().VisitAll(func(flag *pflag.Flag) { inherited.AddFlag(printedFlag(flag)) })
		usage = strings.Replace(usage, command.InheritedFlags().FlagUsages(), inherited.FlagUsages(), 1)
		for line := range strings.Lines(description + "\n\n" + usage) {
			line = strings.TrimRight(line, " \n")
			if strings.Contains(command.Example, line) {
				line = fill("", shellWord.FindAllString(line, -1), " \\\n      ", helpColumns)
			} else {
				prefix := label.FindString(line)
				line = wrap(prefix, line[len(prefix):], helpColumns)
			}
			fmt.Fprintln(command.OutOrStdout(), line)
		}
	})
}

// wrap returns prefix and text within columns, with further lines indented to the end of prefix.
func wrap(prefix, text string, columns int) string {
	return fill(prefix, word.FindAllString(text, -1), "\n"+strings.Repeat(" ", len(prefix)), columns)
}

// fill appends words to text, inserting lineBreak where a line would exceed columns.
func fill(text string, words []string, lineBreak string, columns int) string {
	columns -= strings.IndexByte(lineBreak, '\n')
	for i, next := range words {
		line := text[strings.LastIndexByte(text, '\n')+1:]
		if i > 0 && utf8.RuneCountInString(line+next) > columns {
			next = lineBreak + strings.TrimSpace(next)
		}
		text += next
	}
	return text
}
