package adminwire

import (
	"slices"
	"strings"
)

// Operands returns topic names as the last words of a printed command. A name may look like a flag.
func Operands(topics ...string) string {
	words := strings.Join(topics, " ")
	if slices.ContainsFunc(topics, func(topic string) bool { return strings.HasPrefix(topic, "-") }) {
		return "-- " + words
	}
	return words
}
