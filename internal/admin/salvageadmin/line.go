package salvageadmin

import (
	"slices"
	"strings"

	"ringlog/internal/admin/recordline"
	"ringlog/internal/base/features"
)

var transactionNotes = map[features.SalvageOutcome]string{features.SalvageOpen: "open transaction", features.SalvageAborted: "aborted transaction"}

// Line returns a record of an entry as an export has it.
func (r Record) Line(e Entry) recordline.Line {
	line := recordline.Stored(e.Topic, e.Partition, r.Batch, r.Record)
	notes := []string{transactionNotes[r.Outcome], line.Says}
	line.Says = strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
	return line
}
