package flattoml

import (
	"bytes"
	"regexp"
	"unicode"
)

var (
	// token matches a comment or string, which stays as it is, or else text in typographic quotes,
	// an unusual space or a Markdown fence.
	token = regexp.MustCompile(`#.*|"""(?s:\\.|.)*?"{3,5}|'''(?s:.)*?'{3,5}|"(?:\\.|[^"\n])*"|'.*?'|[“„][^“”"\n]*[“”]|‘[^’'\n]*’|[^\PZ ]|\p{Cf}|(?m:^\x60{3}\w*$)`)
	// unquoted matches the start of a line up to a value that has no quotes.
	unquoted = regexp.MustCompile(`^[^=#]+=[^"'#]*[^\s"'#]$`)
)

// plainPunctuation replaces the spaces, quotes and fences that come with text pasted from a web page or a
// word processor. TOML allows them only in strings and comments, so a valid file does not change.
func plainPunctuation(text []byte) []byte {
	return token.ReplaceAllFunc(text, func(match []byte) []byte {
		runes := bytes.Runes(match)
		switch first := runes[0]; {
		case first == '`', unicode.Is(unicode.Cf, first):
			return nil
		case first <= unicode.MaxASCII:
			return match
		case first == '‘':
			return []byte("'" + string(runes[1:len(runes)-1]) + "'")
		case len(runes) > 1:
			return []byte(`"` + string(runes[1:len(runes)-1]) + `"`)
		}
		return []byte(" ")
	})
}
