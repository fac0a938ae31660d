package console

import (
	"net/url"
	"testing"
	"time"
)

func TestLaterPartitionsStartAtTheSameTime(t *testing.T) {
	r, list := &request{form: url.Values{"from": {"15m"}}}, &recordList{Partitions: 100}
	first, _ := list.parse(r)
	first.From.At = time.UnixMilli(1000) // the search began long ago
	list.finish(&first, make([]scanResult, len(first.Parts)), false)
	r.form.Set("cursor", list.Cursor)
	if next, err := list.parse(r); err != nil || list.First != browsedPartitionsMax || !next.From.At.Equal(first.From.At) {
		t.Errorf("cursor %s starts partition %d at %v: %v", list.Cursor, list.First, next.From.At, err)
	}
}
