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
	broker  *Broker
	damaged *damagedLog
	// intact has the valid batches in the ranges to patch that are not set aside, in offset order.
	intact []salvage.Fingerprint
}

// guardOverwrites leaves out discarded batches, which conform has set aside.
func (b *Broker) guardOverwrites(ctx context.Context, x *damagedLog, patched repair.Ranges) (*overwriteGuard, error) {
	g := &overwriteGuard{broker: b, damaged: x}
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
	return salvage.NewSource(g.broker.logDirectory(log.Disk(), log.ID().String()), nil)
}

// admit returns nil once the fetched batches, which begin at offset, may be written. If they differ from an intact
// batch, it sets the rest of the defect aside.
func (g *overwriteGuard) admit(ctx context.Context, defect engine.Defect, offset int64, fetched engine.PatchBatches) error {
	end, err := endOfBatches(fetched.Batches, offset)
	if err != nil {
		return err
	}
	x, cursor := g.damaged, batchCursor{PatchBatches: fetched}
	first, accepted, compacted := -1, true, fetched.Cleaned > 0 || x.readable.Cleaned > 0
	for i := sort.Search(len(g.intact), func(i int) bool { return g.intact[i].To > offset }); i < len(g.intact) && g.intact[i].From < end; i++ {
		own := g.intact[i]
		other, err := cursor.at(own.From)
		if err != nil {
			return err
		}
		if own.Equal(other) {
			continue
		}
		if accepted = accepted && expectedDifference(x.partition(), own, other, compacted); first < 0 {
			first = i
		}
	}
	if first < 0 {
		return nil
	}
	if !accepted { // otherwise a later batch may yet have to fail the status
		end = defect.To
	}
	source, err := g.source()
	if err != nil {
		return err
	}
	after := sort.Search(len(g.intact), func(i int) bool { return g.intact[i].From >= end })
	request := salvage.Request{Topic: x.Topic, TopicID: x.topic.ID, Partition: x.Partition, Log: meta.LogID(x.log.ID()),
		From: g.intact[first].From, Reason: salvage.ReasonDivergence, Accepted: accepted}
	if _, err := g.broker.salvage.store.AddBelow(ctx, x.log.Disk(), request, g.intact[after-1].To, source); err != nil {
		return err
	}
	g.intact = slices.Delete(g.intact, first, after)
	return nil
}
