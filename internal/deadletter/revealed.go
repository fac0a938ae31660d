package deadletter

import (
	"iter"
	"strings"

	"ringlog/internal/base/share"
)

// emptyCopyBytes is the encoded size of a null key and a null value.
const emptyCopyBytes = 2

// Revealed returns the record whose content a letter may reveal, or zero, and the topics that this content has been in.
// The names are not validated, and may be empty.
func (r *Record) Revealed() (share.Source, iter.Seq[string]) {
	if r.letter[share.HeaderTopic] != "" && r.hasContent() {
		if source := r.Source(); source.Topic != "" {
			return source, strings.SplitSeq(source.Topic+","+r.letter[share.HeaderPath], ",")
		}
	}
	return share.Source{}, func(func(string) bool) {}
}

// hasContent reports whether a letter has a worker's reason or a copy, which Kafka does not mark with a header.
func (r *Record) hasContent() bool {
	switch r.letter[share.HeaderMessage] {
	case "", share.Letter{Cause: share.Rejected}.Message(), share.Letter{Cause: share.Exhausted}.Message():
		return r.copyBytes > emptyCopyBytes
	}
	return true
}
