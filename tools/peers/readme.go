package main

// README.md is written by hand, except for its headline, which is rendered from the figures between two comments.

import (
	"fmt"
	"regexp"
)

const readmePath = "README.md"

var headlineBlock = regexp.MustCompile(`(?s)(<!-- headline[^>]*-->\n).*?(<!-- end of headline -->)`)

// withHeadline returns readme with the current figures.
func (f figures) withHeadline(readme []byte) []byte {
	p := &page{figures: f}
	rate := func(system string) string { return p.Millions("client-produce", system) }
	headline := fmt.Sprintf("Even so, one producer stores **%s million records a second** with the [native Go client](docs/applications/native-client.md), sending 100 bytes at a time and sharing two cores with the broker.\n"+
		"The Kafka client franz-go stores %s million, and %s million on Kafka, which does not fsync ([details](BENCHMARKS.md#client-libraries)).\n",
		rate("ringlog-native"), rate("ringlog"), rate("kafka"))
	return headlineBlock.ReplaceAll(readme, []byte("${1}"+headline+"${2}"))
}
