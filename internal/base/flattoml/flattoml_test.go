package flattoml

import (
	"strings"
	"testing"
)

func TestPastedPunctuationIsReplacedOutsideStrings(t *testing.T) {
	for text, want := range map[string]string{
		"a\u00a0=\u00a0\"x\u00a0y\"\u2003# it's": "x\u00a0y",
		"\u200ba = [“7d”,\u202f‘x’, 0x10]":       "7d|x|16",
		`a = ["\"“q”", '“r”\', 1_0.5]`:           `"“q”|“r”\|10.5`,
		"a = \"\"\"\"\n\u00a0\\\"\"\"\"\"\u00a0": "\"\n\u00a0\"\"",
		"```toml\na = '''x\n```\n'''\n```\n":     "x\n```\n",
		"a = '''it's\n\u00a0'''":                 "it's\n\u00a0",
	} {
		entries, err := Parse([]byte(text))
		if err != nil || len(entries) != 1 || entries[0].Name() != "a" || strings.Join(entries[0].Values, "|") != want {
			t.Errorf("%q: got %+v, %v; want %q", text, entries, err, want)
		}
	}
}

func TestSyntaxErrorsNameLineAndCause(t *testing.T) {
	for line, want := range map[string]string{
		"b = –1": "U+2013", "é = 1": "U+00E9", "b = \"\xe9\"": "UTF-8", "b\xa0= 1": "0xA0",
		"b = 7d": "need quotes", "b = 200,000": "need quotes", "b = [20k]": "need quotes", "b = lz4": "need quotes",
	} {
		entries, err := Parse([]byte("a = 1\n" + line + "\nc = 1\n"))
		if err == nil || err.Line != 2 || !strings.Contains(err.Message, want) || entries[0].Line != 1 {
			t.Errorf("%q: got %+v, want line 2 and %q", line, err, want)
		}
	}
}
