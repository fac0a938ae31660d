package deadletter

import (
	"iter"
	"strings"

	"ringlog/group/share"
)

// emptyCopyBytes is the encoded size of a null key and a null value.
const emptyCopyBytes = 2

// Revealed returns the record whose content a letter may reveal, or zero, and the topics that this content has been in.
// The names are not validated, and may be empty.
func (r *Record) Revealed() (share.Source, iter.Seq[string]) {
	if r.letter[share.HeaderTopic] != "" && r.hasContent() {
		if source := r.Source(); source.Topic != "" {
			return source, namedTopics(r.letter)
		}
	}
	return share.Source{}, func(func(string) bool) {}
}

// Chained reports whether the source of a letter was a dead-letter topic when the letter was written.
func (r *Record) Chained() bool { return r.letter[share.HeaderPath] != "" }

func namedTopics(letter share.LetterHeaders) iter.Seq[string] {
	return strings.SplitSeq(letter[share.HeaderTopic]+","+letter[share.HeaderPath]+","+letter[share.HeaderOrigin], ",")
}

// hasContent reports whether a letter has a worker's reason or a copy, which Kafka does not mark with a header.
func (r *Record) hasContent() bool {
	switch r.letter[share.HeaderMessage] {
	case "", share.Letter{Cause: share.Rejected}.Message(), share.Letter{Cause: share.Exhausted}.Message():
		return r.copyBytes > emptyCopyBytes
	}
	return true
}
