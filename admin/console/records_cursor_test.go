package console

import (
	"net/url"
	"strings"
	"testing"
)

// finishedList is the response to a query of 128 empty partitions, of which the first may fail.
func finishedList(t *testing.T, query, failure string) *recordList {
	form, _ := url.ParseQuery(query)
	list := &recordList{Partitions: 128, Errors: map[int32]string{}}
	scan, err := list.parse(&request{form: form})
	if err != nil {
		t.Fatal(err)
	}
	results := make([]scanResult, len(scan.Parts))
	if failure != "" {
		results[0] = scanResult{Next: scan.Parts[0].At, Error: failure}
	}
	list.finish(&scan, results, form.Has("since"))
	return list
}

func TestCursorEndsAsInEarlierReleases(t *testing.T) {
	for _, c := range []struct{ query, failure, cursor, next string }{
		{"partition=0-1", "down", "", "-1_0"},
		{"partition=0-1&from=start&cursor=5_0", "down", "", "5_0"},
		{"partition=0-1&cursor=5_0", "down", "5_0", "5_0"},
		{"value=a", "", "", "64~"},
		{"q=a", "", "64~", "64~"},
		{"partition=0-127", "", "64~", "64~"},
		{"cursor=64~", "", "", ""},
	} {
		if list := finishedList(t, c.query, c.failure); list.ScriptCursor != c.cursor || list.Cursor != c.next {
			t.Errorf("%+v: got cursor %q and next %q", c, list.ScriptCursor, list.Cursor)
		}
	}
}

func TestTailKeepsItsPartitions(t *testing.T) {
	tail := finishedList(t, "cursor=64~", "").Tail
	if list := finishedList(t, "since="+tail, ""); list.First != 64 || !strings.HasPrefix(list.Tail, "64~") {
		t.Errorf("%s read from partition %d and continues with %s", tail, list.First, list.Tail)
	}
}
