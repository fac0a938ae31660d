package main

import "strings"

// salvageList is the output of `ringlog salvage list --json`.
type salvageList struct{ Entries, Evicted []salvageEntry }

type salvageEntry struct {
	ID, Topic, Reason string
	Partition         int32
	EvictedFor        string `json:"evicted_for"`
	From, To          int64
}

const lostOutcome = "lost-outcome"

// excuses is false for a former leader's acks=1 tail. Any failover can leave one, and it must have no committed record.
// It is also false for superseded values and lost outcomes: they report no divergence, and can span most of a healthy log.
func (e salvageEntry) excuses() bool {
	return e.Reason != "unreplicated" && e.Reason != "superseded" && e.Reason != lostOutcome
}

// noteListed records the losses that a list states. It returns the flag that selects the entries whose records count as
// salvaged, or "" if none do.
func (l *ledger) noteListed(list salvageList) (selection string) {
	for _, e := range list.Evicted {
		if p := (partition{e.Topic, e.Partition}); e.excuses() && e.EvictedFor != "missing" { // that would excuse a bug that deletes entries
			l.reported[p] = true
			l.stated(p, e.From, e.To)
		}
	}
	var ids []string
	for _, e := range list.Entries {
		if e.excuses() {
			l.reported[partition{e.Topic, e.Partition}], ids = true, append(ids, e.ID)
		}
	}
	if len(ids) == len(list.Entries) {
		return "--all"
	}
	return selectIDs(ids)
}

// noteLostOutcomes records the transactions whose copies were evicted. It returns the flag that selects
// the remaining copies, or "" if there are none.
func (l *ledger) noteLostOutcomes(list salvageList) (selection string) {
	for _, gone := range list.Evicted {
		if gone.Reason != lostOutcome { // a missing entry has no reason
			continue
		}
		for m, e := range l.entries {
			l.entries[m].setAside = e.setAside || e.partition == partition{gone.Topic, gone.Partition} && gone.From <= e.offset && e.offset <= gone.To
		}
	}
	var ids []string
	for _, e := range list.Entries {
		if e.Reason == lostOutcome {
			ids = append(ids, e.ID)
		}
	}
	return selectIDs(ids)
}

func selectIDs(ids []string) string {
	if len(ids) == 0 {
		return ""
	}
	return "--id=" + strings.Join(ids, ",")
}
