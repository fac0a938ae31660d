package history

import (
	"maps"
	"testing"
	"time"
)

// scenario has two pipelined sends (0, 1), a later one of another producer (2), an
// unanswered one (3), and transactions that are aborted (4), unknown (5, 6) and committed (7).
func scenario(readers ...string) *History {
	h := New(readers...)
	a, b, c := Stream{"a", 0}, Stream{"b", 0}, Stream{"c", 0}
	first, second := h.Send(a), h.Send(a)
	h.Acknowledge(first, 0, time.Second)
	h.Acknowledge(second, 1, 4*time.Second)
	h.Acknowledge(h.Send(b), 2, time.Minute)
	h.Send(b)
	h.EndTransaction([]ID{h.Send(c)}, Aborted)
	h.EndTransaction([]ID{h.Send(c), h.Send(c)}, Unknown)
	h.EndTransaction([]ID{h.Send(c)}, Committed)
	return h
}

func logOf(ids ...ID) (records []Record) {
	for offset, id := range ids {
		records = append(records, Record{0, int64(offset), id})
	}
	return records
}

type counts = map[Anomaly]int

func TestPlantedAnomalies(t *testing.T) {
	for name, c := range map[string]struct {
		final []Record
		want  counts
	}{
		"unknown outcomes absent":  {logOf(0, 1, 2, 7), nil},
		"unknown outcomes present": {logOf(0, 1, 2, 3, 5, 6, 7), nil},
		"truncated":                {logOf(0, 1), counts{Lost: 2}},
		"retry stored twice":       {logOf(0, 1, 2, 3, 3, 7), counts{Duplicated: 1}},
		"producer order":           {logOf(1, 0, 2, 7), counts{Reordered: 1, Moved: 2}},
		"real-time order":          {logOf(0, 2, 1, 7), counts{Reordered: 1, Moved: 2}},
		"never sent":               {append(logOf(0, 1, 2, 7, -1, 8), Record{1, 0, 3}), counts{Corrupt: 3}},
		"aborted":                  {logOf(0, 1, 2, 4, 7), counts{AbortedRead: 1}},
		"torn":                     {logOf(0, 1, 2, 6, 7), counts{TornTransaction: 1}},
	} {
		if got := scenario().Check(c.final); !maps.Equal(got.Anomalies, c.want) || got.Acknowledged != 4 || got.Sent != 8 {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}

func TestReaderAnomalies(t *testing.T) {
	h := scenario("group")
	for _, record := range append(logOf(0, 1), logOf(0, 1, 2, 3)...) {
		h.Read("group", record)
	}
	h.Flag(LostCommit, "planted")
	if got := h.Check(logOf(0, 1, 2, 7)); !maps.Equal(got.Anomalies, counts{Retracted: 1, Skipped: 1, LostCommit: 1}) {
		t.Errorf("got %+v", got)
	}
}

func TestLongestGapIsPerStream(t *testing.T) {
	h := scenario()
	if first, second := h.TakeLongestGap(), h.TakeLongestGap(); first != 3*time.Second || second != 0 {
		t.Errorf("gaps %v and %v, want 3s and 0s", first, second)
	}
}
