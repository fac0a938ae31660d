package salvageadmin

import (
	"slices"
	"strings"

	"ringlog/admin/recordline"
	"ringlog/internal/adminwire"
)

var transactionNotes = map[adminwire.SalvageOutcome]string{adminwire.SalvageOpen: "open transaction", adminwire.SalvageAborted: "aborted transaction"}

// Line returns a record of an entry as an export has it.
func (r Record) Line(e Entry) recordline.Line {
	line := recordline.Stored(e.Topic, e.Partition, r.Batch, r.Record)
	notes := []string{transactionNotes[r.Outcome], line.Says}
	line.Says = strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
	return line
}
