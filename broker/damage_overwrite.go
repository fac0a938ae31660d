package broker

import (
	"context"
	"slices"
	"sort"

	"ringlog/engine"
	"ringlog/internal/repair"
	"ringlog/internal/salvage"
	"ringlog/meta"
	"ringlog/record"
)

// overwriteGuard keeps a patch from destroying records. A batch with a valid checksum is quarantined if its leader epoch
// is not the expected one, and the expectation may be what is wrong.
type overwriteGuard struct {
	salvage *salvager
	damaged *damagedLog
	// intact has the valid batches in the ranges to patch, in offset order.
	intact []salvage.Fingerprint
	// saved has the entries made so far: at most two for each defect.
	saved []difference
}

// guardOverwrites leaves out discarded batches, which conform has set aside.
func (w *damageWatch) guardOverwrites(ctx context.Context, x *damagedLog, patched repair.Ranges) (*overwriteGuard, error) {
	g := &overwriteGuard{salvage: w.salvage, damaged: x}
	source, err := g.source()
	if err != nil {
		return nil, err
	}
	err = source.EachData(ctx, patched.Without(repair.Ranges(x.log.Discarded()).Union(nil)), func(batch record.Batch) error {
		g.intact = append(g.intact, salvage.FingerprintOf(batch))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return g, nil
}

func (g *overwriteGuard) source() (*salvage.Source, error) {
	log := g.damaged.log
	return salvage.NewSource(g.salvage.logDirectory(log.Disk(), log.ID().String()), nil)
}

// admit returns nil once the fetched batches, which begin at offset, may be written. If they differ from an intact
// batch, it sets the rest of the defect aside.
func (g *overwriteGuard) admit(ctx context.Context, defect engine.Defect, offset int64, fetched engine.PatchBatches) error {
	d, err := g.unsaved(defect, offset, fetched)
	if err != nil || d == nil {
		return err
	}
	source, err := g.source()
	if err != nil {
		return err
	}
	x := g.damaged
	request := salvage.Request{Topic: x.Topic, TopicID: x.topic.ID, Partition: x.Partition, Log: meta.LogID(x.log.ID()),
		From: d.From, Reason: d.reason(salvage.ReasonDivergence), Accepted: d.accepted}
	if _, err := g.salvage.store.AddBelow(ctx, x.log.Disk(), request, d.To, source); err != nil {
		return err
	}
	g.saved = append(g.saved, *d)
	return nil
}

// unsaved returns what admit must set aside, or nil. An accepted entry does not cover an unexplained difference.
func (g *overwriteGuard) unsaved(defect engine.Defect, offset int64, fetched engine.PatchBatches) (d *difference, err error) {
	end, err := endOfBatches(fetched.Batches, offset)
	if err != nil {
		return nil, err
	}
	x, cursor := g.damaged, batchCursor{PatchBatches: fetched}
	intact := g.intact[:sort.Search(len(g.intact), func(i int) bool { return g.intact[i].From >= defect.To })]
	for i := sort.Search(len(intact), func(i int) bool { return intact[i].To > offset }); i < len(intact) && intact[i].From < end; i++ {
		own := intact[i]
		other, err := cursor.at(own.From)
		if err != nil {
			return nil, err
		}
		accepted := expectedDifference(x.partition(), own, other, fetched.Cleaned > 0 || x.readable.Cleaned > 0)
		covers := func(s difference) bool { return s.From <= own.From && own.To <= s.To && (accepted || !s.accepted) }
		if own.Equal(other) || slices.ContainsFunc(g.saved, covers) {
			continue
		}
		if d == nil {
			d = &difference{salvage.Range{From: own.From, To: intact[len(intact)-1].To}, true}
		}
		d.accepted = d.accepted && accepted
	}
	return d, nil
}
