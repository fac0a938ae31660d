package console

import (
	"strings"

	"ringlog/internal/adminwire"
)

// commandLine is a shell command that makes the same change as a form. It names no broker and no credentials.
type commandLine string

// cli starts a command with its subcommands and arguments.
func cli(words ...string) commandLine { return commandLine("ringlog").with(words...) }

func (l commandLine) with(words ...string) commandLine {
	quoted := []string{string(l)}
	for _, word := range words {
		quoted = append(quoted, adminwire.ShellWord(word))
	}
	return commandLine(strings.Join(quoted, " "))
}

// option adds a flag with its value, unless that is empty.
func (l commandLine) option(flag, value string) commandLine {
	if value == "" {
		return l
	}
	return l.with(flag, value)
}

// when adds words if a condition holds.
func (l commandLine) when(condition bool, words ...string) commandLine {
	if !condition {
		return l
	}
	return l.with(words...)
}

// operands ends the command with names that users chose, which must not be taken for flags.
func (l commandLine) operands(names ...string) commandLine {
	for _, name := range names {
		if strings.HasPrefix(name, "-") {
			return l.with("--").with(names...)
		}
	}
	return l.with(names...)
}

// input passes lines on standard input.
func (l commandLine) input(lines ...string) commandLine {
	return commandLine(`printf '%s\n'`).with(lines...) + " | " + l
}

// previewCommand returns the command for a form without changing anything.
func (p *page) previewCommand(_ *Console, r *request) (*outcome, error) {
	return &outcome{Command: p.command(r)}, nil
}
