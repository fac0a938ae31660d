// Package kafkaconf reads the files that configure Kafka's brokers and clients, and resolves the
// placeholders of Kafka's config providers.
package kafkaconf

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"
	"golang.org/x/text/encoding/charmap"

	"ringlog/internal/base/textfile"
)

const fileBytesMax = 1 << 20

// Property is one line of a properties file.
type Property struct{ Name, Value string }

// ReadText returns the text of a configuration file in any encoding that Decode or textfile accepts.
func ReadText(path string) (string, error) {
	text, err := textfile.Read(path, fileBytesMax)
	return Decode(text), err
}

// Decode takes text that is not UTF-8 for Latin-1, the encoding of Java's properties files.
func Decode(text []byte) string {
	if !utf8.Valid(text) {
		text, _ = charmap.ISO8859_1.NewDecoder().Bytes(text) // every byte is a character
	}
	return string(text)
}

// surrogatePair also matches an escaped backslash, so that the text after it is not taken for an escape.
var surrogatePair = regexp.MustCompile(`\\\\|\\u([dD][89abAB][[:xdigit:]]{2})\\u([dD][c-fC-F][[:xdigit:]]{2})`)

// ParseProperties reads Java's properties syntax. The last of several lines for one name wins.
func ParseProperties(text string) ([]Property, error) {
	text = surrogatePair.ReplaceAllStringFunc(text, func(escape string) string { // the library decodes each half alone
		if escape == `\\` {
			return escape
		}
		high, _ := strconv.ParseUint(escape[2:6], 16, 16)
		low, _ := strconv.ParseUint(escape[8:], 16, 16)
		return string(utf16.DecodeRune(rune(high), rune(low)))
	})
	// The line break ends a continuation on the last line, which Java accepts.
	file, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadBytes([]byte(text + "\n"))
	if err != nil {
		return nil, err
	}
	var list []Property
	for _, name := range file.Keys() {
		list = append(list, Property{name, file.GetString(name, "")})
	}
	return list, nil
}

// Variables turns an environment in the form of os.Environ into a map.
func Variables(environment []string) map[string]string {
	variables := make(map[string]string, len(environment))
	for _, entry := range environment {
		name, value, _ := strings.Cut(entry, "=")
		variables[name] = value
	}
	return variables
}
