package deadletter

import (
	"math"

	"ringlog/group/share"
	"ringlog/record"
)

// AuthorizeBatch calls check for each source that a letter of the batch names, and returns the first error.
func AuthorizeBatch(batch record.Batch, check func(queue, source string) error) error {
	scanner := Scan(batch)
	defer scanner.Close()
	for {
		r, err := scanner.Next(math.MinInt64) // the client chose the base offset
		if r == nil {
			return err
		}
		if err := authorize(r.letter, check); err != nil {
			return err
		}
	}
}

// AuthorizeHeaders is AuthorizeBatch for one record.
func AuthorizeHeaders(headers []record.Header, check func(queue, source string) error) error {
	letter := share.LetterHeaders{}
	for _, h := range headers {
		if share.IsLetterHeader(string(h.Key)) {
			letter.Add(string(h.Key), h.Value)
		}
	}
	return authorize(letter, check)
}

// authorize ignores the partition and offset, so the result does not depend on how a reader parses them.
func authorize(letter share.LetterHeaders, check func(queue, source string) error) error {
	queue, source := letter[share.HeaderGroup], letter[share.HeaderTopic]
	if queue == "" || source == "" {
		return nil
	}
	err := check(queue, source)
	for name := range namedTopics(letter) {
		if err == nil && name != "" && name != source {
			err = check(queue, name)
		}
	}
	return err
}
