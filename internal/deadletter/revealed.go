package deadletter

import (
	"iter"
	"strings"

	"ringlog/internal/base/share"
	"ringlog/record"
)

// emptyCopyBytes is the encoded size of a null key and a null value.
const emptyCopyBytes = 2

// Revealed yields the topics whose content the letters of a batch may reveal, with repetitions. The names are not
// validated. It ends at a record that cannot be decoded.
func Revealed(batch record.Batch) iter.Seq[string] {
	return func(yield func(string) bool) {
		scanner := Scan(batch)
		defer scanner.Close()
		for r, _ := scanner.Next(0); r != nil; r, _ = scanner.Next(0) {
			source := r.Source().Topic
			if source == "" || !r.hasContent() {
				continue
			}
			for name := range strings.SplitSeq(source+","+r.letter[share.HeaderPath], ",") {
				if name != "" && !yield(name) {
					return
				}
			}
		}
	}
}

// hasContent reports whether a letter has a worker's reason or a copy, which Kafka does not mark with a header.
func (r *Record) hasContent() bool {
	switch r.letter[share.HeaderMessage] {
	case "", share.Letter{Cause: share.Rejected}.Message(), share.Letter{Cause: share.Exhausted}.Message():
		return r.copyBytes > emptyCopyBytes
	}
	return true
}
