package recordline

import "strings"

// HeaderSeparators end the name of a header that a user types.
const HeaderSeparators = "=:"

// CutHeader splits name=value or name:value at the first separator, because values often hold both.
func CutHeader(text string) (name, value string, found bool) {
	at := strings.IndexAny(text, HeaderSeparators)
	if at < 0 {
		return text, "", false
	}
	return text[:at], text[at+1:], true
}
