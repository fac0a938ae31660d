package textfile

import "strings"

// Quotes are the characters that Unquote knows, including those of word processors.
const Quotes = `"'“”‘’`

// Unquote removes the spaces and one pair of quotes around a value, as properties and environment files keep them.
func Unquote(text string) string {
	text = strings.TrimSpace(text)
	for _, pair := range [][2]string{{`"`, `"`}, {"'", "'"}, {"“", "”"}, {"‘", "’"}} {
		rest, opened := strings.CutPrefix(text, pair[0])
		if inner, closed := strings.CutSuffix(rest, pair[1]); opened && closed && !strings.Contains(inner, pair[1]) {
			return strings.TrimSpace(inner)
		}
	}
	return text
}

// IsQuoted reports whether Unquote would remove quotes.
func IsQuoted(text string) bool { return Unquote(text) != strings.TrimSpace(text) }
