package main

import "testing"

func TestUnreplicatedAndSupersededSalvageExcusesNothing(t *testing.T) {
	older := salvageEntry{ID: "c", Topic: "tail", Reason: "superseded"}
	tail, divergence := salvageEntry{ID: "a", Topic: "tail", Reason: "unreplicated"}, salvageEntry{ID: "b", Topic: "other", Reason: "divergence"}
	for want, entries := range map[string][]salvageEntry{"": {tail, older}, "--id=b": {tail, divergence}, "--all": {divergence}} {
		l := ledger{reported: map[partition]bool{}}
		got := l.noteListed(salvageList{Entries: entries, Evicted: []salvageEntry{tail, older}})
		if got != want || l.reported[partition{"tail", 0}] || l.reported[partition{"other", 0}] != (want != "") {
			t.Errorf("selected %q, want %q; reported %v", got, want, l.reported)
		}
	}
}
