package main

import (
	"fmt"
	"iter"
	"slices"
	"sync"

	"ringlog/admin/dump"
	"ringlog/record"
)

// recordFilter makes the JSON lines of dump --records safe to pipe into produce, which would store transaction markers
// and aborted records as ordinary ones. The text form shows everything.
type recordFilter struct {
	*dumper
	// batches returns a log's batches, or at least its markers, in offset order.
	batches func(log string) iter.Seq[dump.Located]
	logs    map[string]*dump.Outcomes
	aborted int64 // records that were left out
	open    int64 // records that were printed without a known outcome
}

// filterRecords returns a filter that the caller must close.
func (d *dumper) filterRecords(batches func(log string) iter.Seq[dump.Located]) *recordFilter {
	return &recordFilter{dumper: d, batches: batches, logs: map[string]*dump.Outcomes{}}
}

var transactionNotes = map[dump.Outcome]string{dump.TxnAborted: "aborted transaction", dump.TxnOpen: "open transaction"}

// admit reports whether to print a batch's records, and what their field "says" adds.
func (f *recordFilter) admit(log string, batch record.Batch) (note string, ok bool) {
	if !f.json {
		return "", true
	}
	if batch.Control() {
		return "", f.includeAborted
	}
	if f.logs[log] == nil {
		f.logs[log] = dump.NewOutcomes(f.batches(log))
	}
	outcome := f.logs[log].Of(batch)
	if outcome == dump.TxnAborted && !f.includeAborted {
		f.aborted += int64(batch.RecordCount())
		return "", false
	}
	if outcome == dump.TxnOpen {
		f.open += int64(batch.RecordCount())
	}
	return transactionNotes[outcome], true
}

func (f *recordFilter) close() {
	for _, outcomes := range f.logs {
		outcomes.Close()
	}
	if f.aborted > 0 {
		fmt.Fprintf(f.errorOutput, "left out %s of aborted transactions; to print them: --include-aborted\n", countRecords(f.aborted))
	}
	if f.open > 0 {
		fmt.Fprintf(f.errorOutput, "printed up to %s whose transaction is open or ends in another file; \"says\" marks them\n", countRecords(f.open))
	}
}

// spilledMarkers reads a spill file once for all its logs.
func spilledMarkers(s *dump.Store, name string) func(log string) iter.Seq[dump.Located] {
	byLog := sync.OnceValue(func() map[string][]dump.Located {
		markers := map[string][]dump.Located{}
		_ = s.SpillBatches(name, func(log string, at dump.Located) bool { // the first reading reports corruption
			if at.Batch.Control() {
				at.Batch = slices.Clone(at.Batch)
				markers[log] = append(markers[log], at)
			}
			return true
		})
		return markers
	})
	return func(log string) iter.Seq[dump.Located] { return slices.Values(byLog()[log]) }
}
