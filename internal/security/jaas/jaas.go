// Package jaas reads the value of Kafka's sasl.jaas.config.
package jaas

import "regexp"

var (
	option  = regexp.MustCompile(`([^\s=;"']+)\s*=\s*(?:"((?:\\.|[^\\"])*)"|'((?:\\.|[^\\'])*)'|([^\s;"']+))`)
	escaped = regexp.MustCompile(`\\(.)`)
)

// Options returns the name=value options of a login module entry.
func Options(entry string) map[string]string {
	options := map[string]string{}
	for _, m := range option.FindAllStringSubmatch(entry, -1) {
		options[m[1]] = escaped.ReplaceAllString(m[2]+m[3]+m[4], "$1")
	}
	return options
}
