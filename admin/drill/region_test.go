package drill

import (
	"maps"
	"testing"

	"ringlog/admin/drill/history"
)

func TestFailoverMayLoseOnlyTheNewestRecords(t *testing.T) {
	at := func(offset int64, id history.ID) history.Record { return history.Record{Offset: offset, ID: id} }
	set := func(records ...history.Record) map[history.Record]bool {
		all := map[history.Record]bool{}
		for _, r := range records {
			all[r] = true
		}
		return all
	}
	east := &region{sent: 3, stored: set(at(0, 0), at(1, 1), at(2, 2)), processed: set(at(0, 0), at(1, 1))}
	for name, c := range map[string]struct {
		final, processed []history.Record
		lost, repeated   int
		want             map[history.Anomaly]int
	}{
		"the tail is lost": {[]history.Record{at(0, 0), at(1, 1), at(2, 3)}, []history.Record{at(1, 1), at(2, 3)}, 1, 1, nil},
		"a hole":           {[]history.Record{at(1, 1), at(2, 3)}, []history.Record{at(2, 3)}, 2, 0, map[history.Anomaly]int{history.Lost: 1}},
		"a skipped record": {[]history.Record{at(0, 0), at(1, 1), at(2, 3)}, nil, 1, 0, map[history.Anomaly]int{history.Skipped: 1}},
		"another offset":   {[]history.Record{at(0, 0), at(1, 1), at(3, 3)}, []history.Record{at(3, 3)}, 1, 0, map[history.Anomaly]int{history.Moved: 1}},
	} {
		report := judgeFailover(east, &region{sent: 1, stored: set(at(2, 3)), processed: set(c.processed...)}, c.final)
		if report.Lost != c.lost || *report.Repeated != c.repeated || !maps.Equal(report.Anomalies, c.want) {
			t.Errorf("%s: %d lost, %d repeated, anomalies %v", name, report.Lost, *report.Repeated, report.Anomalies)
		}
	}
}
