package repairer

import (
	"encoding/json"
	"testing"

	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/repair"
)

func TestReadableResponseFixture(t *testing.T) {
	const want = `[{"Start":0,"End":0},null,{"Start":1,"End":2,"Quarantined":[{"From":3,"To":4}],"Bytes":5,"Retained":{"Start":6,"Bytes":7},"Deleted":{"Offset":8,"Epoch":9},` +
		`"Committed":10,"Cleaned":11,"MatchedUnder":12,"Narrowed":true,"GivenUp":true,"Suspicion":4,"Outlook":{"Lost":[{"first":13,"last":14}],"Aborts":15,"NoRoom":true}}]`
	got, err := json.Marshal([]*readableLog{{}, nil, {Start: 1, End: 2, Quarantined: []engine.OffsetRange{{From: 3, To: 4}}, Bytes: 5,
		Retained: engine.RetentionOutcome{Start: 6, Bytes: 7}, Deleted: meta.Deletion{Offset: 8, Epoch: 9}, Committed: 10, Cleaned: 11, MatchedUnder: 12,
		Narrowed: true, GivenUp: true, Suspicion: repair.SuspectCompacted, Outlook: &gapOutlook{Lost: adminwire.Spans{{First: 13, Last: 14}}, Aborts: 15, NoRoom: true}}})
	if err != nil || string(got) != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}

func TestTrimmedRequestFixture(t *testing.T) {
	const released = `{"Topic":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Partition":0,"Ranges":[{"From":3,"To":4}]`
	for suspicion, want := range map[repair.Suspicion]string{repair.NotSuspect: released + `}`, repair.SuspectUndated: released + `,"Suspicion":2}`} {
		if got, err := json.Marshal(trimmedRanges{Ranges: repair.Between(3, 4), Suspicion: suspicion}); err != nil || string(got) != want {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}
