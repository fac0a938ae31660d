// Package jaas reads Kafka's sasl.jaas.config and JAAS files. Its errors never quote the text,
// which holds passwords.
package jaas

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Kafka's login modules.
const (
	PlainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
	OAuthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
)

// Entry is a login module and its options.
type Entry struct {
	Module  string
	Options map[string]string
}

var controlFlags = []string{"REQUIRED", "REQUISITE", "SUFFICIENT", "OPTIONAL"}

var (
	errModule    = errors.New("expected a login module and a flag such as required")
	errOption    = errors.New(`expected name="value"; double quotes are needed around anything but a word that starts with a letter`)
	errSemicolon = errors.New("the entry does not end with a semicolon outside quotes and comments")
)

// Parse reads a value of sasl.jaas.config, and rejects what Kafka rejects.
func Parse(text string) (Entry, error) {
	t := &tokenizer{text: []rune(text)}
	entry, err := parseEntry(t, t.next())
	if err == nil && t.next().kind != endOfText {
		err = errors.New("text follows the semicolon that ends the entry")
	}
	return entry, err
}

// parseEntry reads `module flag name=value ... ;`.
func parseEntry(t *tokenizer, module token) (Entry, error) {
	if flag := t.next(); !t.isText(module) || !t.isText(flag) || !slices.Contains(controlFlags, strings.ToUpper(flag.text)) {
		return Entry{}, errModule
	}
	entry := Entry{module.text, map[string]string{}}
	for name := t.next(); name.kind != ';'; name = t.next() {
		if name.kind == endOfText {
			return Entry{}, errSemicolon
		}
		equals, value := t.next(), t.next()
		if !t.isText(name) && t.inFile || equals.kind != '=' || !t.isText(value) {
			return Entry{}, errOption
		}
		if t.isText(name) { // Kafka gives any other option no name
			entry.Options[name.text] = value.text
		}
	}
	return entry, nil
}

// Options returns the options of a value of sasl.jaas.config. Of a value that Parse rejects, it
// returns the name=value pairs outside comments, because earlier releases accepted such values.
func Options(text string) map[string]string {
	if entry, err := Parse(text); err == nil {
		return entry.Options
	}
	return looseOptions(text)
}

// Text returns the entry as a value of sasl.jaas.config.
func (e Entry) Text() string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace
	var text strings.Builder
	fmt.Fprintf(&text, `"%s" required`, escape(e.Module))
	for _, name := range slices.Sorted(maps.Keys(e.Options)) {
		fmt.Fprintf(&text, ` "%s"="%s"`, escape(name), escape(e.Options[name]))
	}
	return text.String() + ";"
}
