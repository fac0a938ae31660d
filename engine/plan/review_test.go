package plan

import "testing"

func TestFollowerReviewsItsLeadersDeletion(t *testing.T) {
	const hour, day, now = 3_600_000, 24 * 3_600_000, 100 * 24 * 3_600_000
	// Four segments of 100 offsets and 1,000 bytes. Their last appends were 9, 6, 3 and 0 days ago.
	var segments []Retained
	for i := range int64(4) {
		appended := now - (9-3*i)*day
		segments = append(segments, Retained{Bytes: 1000, BaseOffset: 100 * i, NextOffset: 100 * (i + 1), MaxTimestamp: appended,
			CreatedMillis: appended - 3*day, AppendedMillis: appended})
	}
	type settings struct{ millis, bytes int64 }
	week, never := settings{7 * day, -1}, settings{-1, -1}
	for name, c := range map[string]struct {
		settings
		start, end, bytes, age int64
		compacted              bool
		justified              int64
		contradicted           bool
	}{
		"the same boundary":                     {settings: week, start: 100, age: 9 * day, justified: 100},
		"an earlier boundary":                   {settings: week, start: 50, age: 10 * day, justified: 50},
		"a later boundary":                      {settings: week, start: 130, age: 8 * day, justified: 130},
		"a producer's clock is ahead":           {settings: week, start: 160, age: 7*day - hour/2, justified: 100},
		"the leader's clock is seconds ahead":   {settings: settings{6*day + 9000, -1}, start: 200, age: 0, justified: 100},
		"stamped while catching up":             {settings: week, start: 250, age: 8 * day, justified: 100},
		"no timestamps":                         {settings: week, start: 130, age: now + 1, justified: 100},
		"a wrong clock, within a segment":       {settings: week, start: 190, age: 6*day + hour, justified: 100, contradicted: true},
		"a wrong clock, everything":             {settings: week, start: 400, justified: 100, contradicted: true},
		"a wrong clock and old timestamps":      {settings: week, start: 400, age: 50 * day, justified: 100, contradicted: true},
		"unlimited retention":                   {settings: never, start: 100, age: now + 1, contradicted: true},
		"behind an expired start":               {settings: settings{0, -1}, start: 900, age: 1, justified: 900},
		"behind a wrong start":                  {settings: week, start: 900, justified: 100, contradicted: true},
		"by size":                               {settings: settings{-1, 2500}, start: 150, bytes: 2500, justified: 150},
		"by a smaller size":                     {settings: settings{-1, 2500}, start: 300, bytes: 1000, justified: 100, contradicted: true},
		"by size, and compacted since":          {settings: settings{-1, 2500}, start: 300, bytes: 1000, compacted: true, justified: 100},
		"by size on an older release":           {settings: settings{-1, 2500}, start: 150, bytes: -1, justified: 100},
		"by a smaller size on an older release": {settings: settings{-1, 2500}, start: 300, bytes: -1, justified: 100, contradicted: true},
		"by size while catching up":             {settings: settings{-1, 5000}, start: 300, end: 800, bytes: -1},
		"behind a start by size":                {settings: settings{-1, 5000}, start: 900, end: 1400, bytes: -1, justified: 900},
		"behind a start by a smaller size":      {settings: settings{-1, 5000}, start: 900, end: 1000, bytes: -1, contradicted: true},
	} {
		r := Retain{NowMillis: now, RetentionMillis: c.millis, RetentionBytes: c.settings.bytes, LogBytes: 4000, Delete: true, Paused: true}
		d := LeaderDeletion{Start: c.start, End: c.end, Bytes: c.bytes, LastTimestamp: now - c.age, SizeDoubtful: c.compacted}
		if justified, contradicted := r.Review(segments, d); justified != c.justified || contradicted != c.contradicted {
			t.Errorf("%s: justified below %d, contradicted %t", name, justified, contradicted)
		}
		r.Delete = false
		if justified, contradicted := r.Review(segments, d); justified != 0 || !contradicted {
			t.Errorf("%s, without the delete policy: justified below %d, contradicted %t", name, justified, contradicted)
		}
	}
}

// A crash made the last segment count its age from the restart, or else its stamp is exact.
func TestFollowerBehindTheStartJudgesItsLastSegmentByTimestamps(t *testing.T) {
	const now = 1_000_000
	for witnessed, want := range map[bool]int64{false: 900, true: 0} {
		segments := []Retained{{Bytes: 1000, NextOffset: 100, MaxTimestamp: 5, CreatedMillis: 10, AppendedMillis: now, Witnessed: witnessed}}
		r := Retain{NowMillis: now, RetentionMillis: now / 2, RetentionBytes: -1, Delete: true}
		if justified, _ := r.Review(segments, LeaderDeletion{Start: 900, Bytes: -1, LastTimestamp: 5}); justified != want {
			t.Errorf("witnessed %t: justified below %d", witnessed, justified)
		}
	}
}
