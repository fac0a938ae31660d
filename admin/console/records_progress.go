package console

import "fmt"

// searchTotals sum up the pages of a search. The link to the next page carries them, so the broker keeps no state.
type searchTotals struct {
	Matches, Bytes, Unexamined, TypeErrors int
	// Midway says that the pages before some cursor are unknown.
	Midway bool
}

// totalsFormat has an unused fourth field, so that the consoles of release 0.8.0 and this one read each other's links.
const totalsFormat = "%d-%d-%d-%t-%t-%d"

func (t searchTotals) String() string {
	return fmt.Sprintf(totalsFormat, t.Matches, t.Bytes, t.Unexamined, false, t.Midway, t.TypeErrors)
}

func (t *searchTotals) parse(r *request) error {
	if r.text("totals") == "" {
		t.Midway = r.text("cursor") != ""
	} else if _, err := fmt.Sscanf(r.text("totals"), totalsFormat, &t.Matches, &t.Bytes, &t.Unexamined, new(bool), &t.Midway, &t.TypeErrors); err != nil {
		return invalid("the totals are malformed; search again")
	}
	return nil
}

func (t *searchTotals) count(found *scannedRecord) {
	if found.Error == "" {
		t.Matches++
	} else {
		t.Unexamined++
	}
}

// account adds what the scan of a partition has read and what it has missed.
func (l *recordList) account(r *scanResult) {
	l.ScannedBytes += r.Bytes
	l.Totals.Bytes += r.Bytes
	if r.Unexamined > 0 {
		l.Unexamined, l.UnexaminedReason = l.Unexamined+r.Unexamined, r.Reason
		l.Totals.Unexamined += int(r.Unexamined)
	}
	if r.TypeErrors > 0 {
		l.TypeErrors, l.TypeErrorReason = l.TypeErrors+r.TypeErrors, r.TypeError
		l.Totals.TypeErrors += int(r.TypeErrors)
	}
}

// HasGaps reports whether the search may have missed a match.
func (l *recordList) HasGaps() bool {
	return len(l.Errors) > 0 || l.Totals.Unexamined > 0 || l.Totals.TypeErrors > 0
}

// State describes a search that is not running.
func (l *recordList) State() status {
	switch {
	case l.onlyWaits && !l.Stalled:
		return status{"waiting", neutral}
	case l.Cursor != "" && !l.Stalled:
		return status{"paused", neutral}
	case l.HasGaps():
		return status{"partial", warning}
	case l.Totals.Midway || l.Scope() != "":
		return status{"at the end", neutral}
	}
	return status{"complete", good}
}

// Scope names the partitions that the search has reached, or is "" for all of the topic.
func (l *recordList) Scope() string {
	switch first := l.Selected.First; {
	case first == 0 && l.Last == l.Partitions-1:
		return ""
	case first == l.Last:
		return fmt.Sprintf("partition %d of %d", first, l.Partitions)
	default:
		return fmt.Sprintf("partitions %d–%d of %d", first, l.Last, l.Partitions)
	}
}
