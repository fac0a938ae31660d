package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"ringlog/frontend/security"
	"ringlog/internal/base/kafkaconf"
)

// readKafkaProperties applies a file in the syntax of Kafka's server.properties. As in Kafka, the
// last of several lines for one key wins.
func (c *Config) readKafkaProperties(path string, text []byte) error {
	file, err := kafkaconf.ParseProperties(kafkaconf.Decode(text))
	if err != nil {
		return inSetting(path, err)
	}
	hasDirs := slices.ContainsFunc(file, func(p kafkaconf.Property) bool { return p.Name == "log.dirs" })
	lines := keyLines(string(text))
	var faults []error
	for _, p := range file {
		if p.Name != "log.dir" || !hasDirs {
			faults = append(faults, inSetting(path+lines[p.Name], c.setUnquoted(p.Name, p.Value)))
		}
	}
	return errors.Join(faults...)
}

// keyLines maps each key to ":" and the number of its last line, which the parser does not report.
func keyLines(text string) map[string]string {
	lines := make(map[string]string)
	for i, line := range strings.Split(text, "\n") {
		if words := strings.FieldsFunc(line, func(r rune) bool { return r == '=' || r == ':' || unicode.IsSpace(r) }); len(words) > 0 {
			lines[words[0]] = fmt.Sprint(":", i+1)
		}
	}
	return lines
}

// setUnquoted is Set for properties and environment files. Neither format has quoting, but users
// write quotes, which must not become part of a path or a host name.
func (c *Config) setUnquoted(name, value string) error {
	value = strings.TrimSpace(value)
	if value != "" && (value[0] == '"' || value[0] == '\'') && !security.IsPassword(name) {
		if unquoted, closed := strings.CutSuffix(value[1:], value[:1]); closed {
			value = unquoted
		} else if _, err := findSetting(name); err == nil && !security.IsAuxiliary(name) && !slices.Contains(toleratedSettings, name) {
			return fmt.Errorf("%s: the value starts with a quote but does not end with one", name)
		}
	}
	if value == "-1" && (name == "broker.id" || name == "node.id") { // Kafka's "not set"
		return nil
	}
	return c.noteTrailingComment(name, value, c.Set(name, value))
}
