package console

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"ringlog/internal/base/features"
)

// commandLine is a shell command that makes the same change as a form. It names no broker and no credentials.
type commandLine string

// cli starts a command with its subcommands and arguments.
func cli(words ...string) commandLine { return commandLine("ringlog").with(words...) }

func (l commandLine) with(words ...string) commandLine {
	quoted := []string{string(l)}
	for _, word := range words {
		quoted = append(quoted, pasteSafe(word))
	}
	return commandLine(strings.Join(quoted, " "))
}

// pasteSafe quotes a word. A terminal would act on pasted control characters even within quotes, so printf produces them.
func pasteSafe(word string) string {
	hidden := func(r rune) bool { return r != '\n' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) }
	var quoted strings.Builder
	for at := strings.IndexFunc(word, hidden); at >= 0; at = strings.IndexFunc(word, hidden) {
		_, size := utf8.DecodeRuneInString(word[at:])
		quoted.WriteString(features.ShellWord(word[:at]) + `"$(printf '`)
		for _, b := range []byte(word[at : at+size]) {
			fmt.Fprintf(&quoted, `\%03o`, b)
		}
		quoted.WriteString(`')"`)
		word = word[at+size:]
	}
	return quoted.String() + features.ShellWord(word)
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
