package history

import (
	"maps"
	"slices"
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
		"gap":                      {append(logOf(0, 1, 2), Record{0, 4, 7}), counts{Gap: 1}},
		"start is trimmed":         {logOf(0, 1, 2, 7)[1:], counts{Gap: 1, Lost: 1}},
		"one offset twice":         {append(logOf(0, 1, 2, 3), Record{0, 3, 7}), counts{Reordered: 1}},
		"unknown outcome late":     {logOf(0, 1, 2, 7, 5, 6), counts{Reordered: 2}},
		"committed is missing":     {logOf(0, 1, 2), counts{Lost: 1}},
		"aborted":                  {logOf(0, 1, 2, 4, 7), counts{AbortedRead: 1}},
		"torn":                     {logOf(0, 1, 2, 6, 7), counts{TornTransaction: 1}},
	} {
		if got := scenario().Check(c.final); !maps.Equal(got.Anomalies, c.want) || got.Acknowledged != 4 || got.Sent != 8 || (got.Err() == nil) != (c.want == nil) {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}

func TestEachAllowanceExcusesOneThing(t *testing.T) {
	final := append(logOf(0, 1, 2, 7, 5), Record{0, 9, 6})
	for allowance, want := range map[Allowance]counts{Gaps: {Reordered: 2}, LateUnknowns: {Gap: 1}} {
		if got := scenario().Check(final, allowance); !maps.Equal(got.Anomalies, want) {
			t.Errorf("allowance %d: got %+v, want %v", allowance, got, want)
		}
	}
	if got := scenario().Check(logOf(1, 0, 7), Gaps, LateUnknowns); !maps.Equal(got.Anomalies, counts{Reordered: 2, Moved: 2, Lost: 1}) {
		t.Errorf("with all allowances: got %+v", got)
	}
}

func TestSeenRecordsMustStay(t *testing.T) {
	for name, c := range map[string]struct {
		seen Record
		want counts
	}{
		"stored":                {Record{0, 1, 1}, nil},
		"gone":                  {Record{0, 4, 3}, counts{Retracted: 1}},
		"another at its offset": {Record{0, 3, 3}, counts{Retracted: 1}},
		"at another offset":     {Record{0, 4, 7}, counts{Retracted: 1}},
		"corrupt":               {Record{0, 1, -1}, counts{Retracted: 1}},
	} {
		h := scenario()
		h.See(c.seen)
		h.See(c.seen)
		if got := h.Check(logOf(0, 1, 2, 7)); !maps.Equal(got.Anomalies, c.want) || h.Seen() != 1 || h.Acknowledged() != 4 {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}

func TestCompaction(t *testing.T) {
	// Each is stored at the offset of its index. The last but one got no response.
	keys := []Key{{"a", false}, {"b", false}, {"a", false}, {"b", true}, {"c", false}, {"a", false}, {"c", true}, {"d", true}}
	const unanswered = 6
	for name, c := range map[string]struct {
		removed, seen []ID
		want          counts
	}{
		"as written":                     {},
		"compacted":                      {removed: []ID{0, 1, 2}, seen: []ID{0, 1}},
		"tombstone removed":              {removed: []ID{1, 3}},
		"unanswered is absent":           {removed: []ID{6}},
		"unanswered has deleted its key": {removed: []ID{4, 6}},
		"an older value is the last":     {removed: []ID{5}, want: counts{Lost: 1}},
		"a key is gone":                  {removed: []ID{0, 2, 5}, want: counts{Lost: 3}},
		"tombstone removed too early":    {removed: []ID{3}, want: counts{Resurrected: 1}},
		"a tombstone that was read":      {removed: []ID{6}, seen: []ID{6}, want: counts{Resurrected: 1}},
		"the end is gone":                {removed: []ID{7}, want: counts{Lost: 1}},
	} {
		h := New()
		var final []Record
		for offset, key := range keys {
			record := Record{0, int64(offset), h.SendKeyed(Stream{"a", 0}, key)}
			if record.ID != unanswered {
				h.Acknowledge(record.ID, record.Offset, 0)
			}
			if slices.Contains(c.seen, record.ID) {
				h.See(record)
			}
			if !slices.Contains(c.removed, record.ID) {
				final = append(final, record)
			}
		}
		if got := h.Check(final, Gaps); !maps.Equal(got.Anomalies, c.want) {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}

func TestCompactionDoesNotExcuseAMove(t *testing.T) {
	h := New()
	for offset := range int64(2) {
		h.Acknowledge(h.SendKeyed(Stream{"a", 0}, Key{Name: "a"}), 2*offset, 0)
	}
	if got := h.Check([]Record{{0, 1, 0}, {0, 2, 1}}, Gaps); !maps.Equal(got.Anomalies, counts{Moved: 1}) {
		t.Errorf("got %+v", got)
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
