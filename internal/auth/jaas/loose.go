package jaas

import (
	"strings"
	"unicode/utf8"
)

// looseOptions finds name=value pairs in an entry that Kafka rejects. The module, the flag and
// the semicolon may be missing, and values need no quotes. Whatever looks like a comment, including
// "#", is skipped, and no password is shortened by one.
func looseOptions(text string) map[string]string {
	text = strings.TrimSpace(text)
	if len(text) > 1 && (text[0] == '"' || text[0] == '\'') && strings.HasSuffix(text, text[:1]) {
		text = text[1 : len(text)-1]
	}
	t, options := &tokenizer{text: []rune(text)}, map[string]string{}
	for t.skipSpaceAndComments(); t.peek(0) != endOfText; t.skipSpaceAndComments() {
		if t.peek(0) == '#' {
			t.skipLine()
			continue
		}
		start, quoted := t.at, t.peek(0) == '"' || t.peek(0) == '\''
		name, found := t.looseText("=")
		if !found {
			t.read()
			continue
		}
		if !quoted {
			name = string(t.text[start:t.at]) // without a comment that follows it
		}
		if t.skipSpaceAndComments(); t.peek(0) != '=' {
			if !quoted && strings.ContainsAny(name, "/#") { // not a name, so a comment starts there
				t.at = start
				t.skipLine()
			}
			continue
		}
		t.read()
		if t.readWhile(func(c rune) bool { return c <= ' ' }); t.peek(0) == '/' && (t.peek(1) == '/' || t.peek(1) == '*') {
			t.skipSpaceAndComments()
		}
		if value, found := t.looseText(""); found {
			options[name] = value
		}
	}
	return options
}

// looseText reads a quoted string, or else the characters up to a space, a semicolon, a quote or
// one of stops. If these include the start of a comment, reading resumes there.
func (t *tokenizer) looseText(stops string) (text string, found bool) {
	if c := t.peek(0); c == '"' || c == '\'' {
		return t.readQuoted(func(rune) bool { return false })
	}
	text = t.readWhile(func(c rune) bool { return c > ' ' && !strings.ContainsRune(`;"'`+stops, c) })
	for at := range text {
		if rest := text[at:]; strings.HasPrefix(rest, "/*") || strings.HasPrefix(rest, "//") {
			t.at -= utf8.RuneCountInString(rest)
			break
		}
	}
	return text, text != ""
}
