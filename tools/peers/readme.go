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
	rate := func(system string) string { return p.Millions("core-64k", system) }
	headline := fmt.Sprintf("Even so, one broker core stores **%s million records a second,** of 100 bytes in batches of 64 KiB.\n"+
		"On the same core, Kafka takes %s million without fsync ([details](BENCHMARKS.md#one-core-against-one-core)).\n",
		rate("ringlog-pinned"), rate("kafka-pinned"))
	return headlineBlock.ReplaceAll(readme, []byte("${1}"+headline+"${2}"))
}
