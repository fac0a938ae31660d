package salvage

import (
	"context"
	"os"
	"slices"
	"testing"

	"ringlog/record"
)

func TestOnlyCommittedCopiesOfAllBatchesEndTheWarning(t *testing.T) {
	type options = record.BuilderOptions
	for name, c := range map[string]struct {
		// both changes the second batch and its copy, and resent only the copy.
		both, resent      func(*options)
		value             string
		corrupt, resolved bool
	}{
		"sent again":             {resolved: true},
		"in an open transaction": {both: func(o *options) { o.Transactional = true }, resolved: true},
		"another producer":       {resent: func(o *options) { o.ProducerID++ }},
		"another producer epoch": {resent: func(o *options) { o.ProducerEpoch++ }},
		"another sequence":       {resent: func(o *options) { o.BaseSequence++ }},
		"other records":          {value: "other"},
		"not truncated yet":      {resent: func(o *options) { o.LeaderEpoch = 1 }},
		"not idempotent":         {both: func(o *options) { o.Idempotent = false }},
		"one sequence twice":     {both: func(o *options) { o.BaseSequence = 0 }},
		"a corrupt entry":        {corrupt: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			batch := func(offset, epoch int32, value string, changes ...func(*options)) record.Batch {
				o := options{BaseOffset: int64(offset), LeaderEpoch: epoch, Idempotent: true, ProducerID: 7, BaseSequence: offset}
				for _, change := range changes {
					if change != nil {
						change(&o)
					}
				}
				var b record.Builder
				b.Reset(o)
				b.Append(1, nil, []byte("value"+value))
				built, err := b.Build()
				r.check(err)
				return built
			}
			l := r.newLog(1, "11")
			l.batches = []record.Batch{batch(0, 1, ""), batch(1, 1, "", c.both)}
			r.check(os.WriteFile(segmentPath(l.directory, 0), slices.Concat(l.batches...), 0o644))
			_, err := l.try(Request{Accepted: true, Reason: ReasonUncommitted})
			if r.check(err); c.corrupt {
				l.corrupt(r.Report().Entries[0].Directory, 0, 1, inRecords)
			}
			copies := []record.Batch{batch(0, 2, ""), batch(1, 2, c.value, c.both, c.resent)}
			log := &OpenLog{Read: func(_ context.Context, offset int64, visit func(record.Batch) error) (err error) {
				for ; err == nil && offset < 2; offset++ {
					err = visit(copies[offset])
				}
				return err
			}}
			search := ResendSearch{Store: r.Store, Replica: func(Entry) *OpenLog { return log }}
			for log.State.HighWatermark = range int64(3) {
				r.equal("warnings before both are committed", r.Report().Counts().Accepted.Entries, 1)
				search.Advance(t.Context())
			}
			r.restart()
			r.equal("resolved", r.Report().Counts().Accepted.Entries == 0, c.resolved)
			r.equal("kept records", r.Report().Entries[0].Records, int64(2))
		})
	}
}
