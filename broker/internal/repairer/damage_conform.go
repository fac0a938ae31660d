package repairer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

// A restored replica may have the records of a gap, where the others have gap batches and other transaction markers. A
// mixture of both could change the outcome of a transaction. So the metadata lists the gaps, and such a replica sets
// its records aside and quarantines them. The ordinary repair then replaces them.

// acceptedBefore returns the lost offsets that are gaps already, and their markers in ascending order.
func (w *DamageWatch) acceptedBefore(x *damagedLog, lost repair.Ranges) (accepted repair.Ranges, markers []repair.Marker, err error) {
	topic, exists := w.Image().TopicByID(x.topic.ID) // x.topic may be from before the previous acceptance
	if !exists {
		return nil, nil, node.ErrUnknownTopicID
	}
	p, epochs := &topic.Partitions[x.Partition], x.log.State().Epochs
	for _, g := range p.Gaps {
		_, rewritten := epochs.End(g.Epoch, math.MaxInt64) // later epochs follow a truncation
		accepted = append(accepted, repair.Between(g.From, min(g.To, rewritten))...)
	}
	accepted = accepted.Union(nil).Within(lost)
	for _, m := range p.GapMarkers {
		if _, found := accepted.Find(m.Offset); found {
			kind := record.ControlAbort
			if m.Commit {
				kind = record.ControlCommit
			}
			markers = append(markers, repair.Marker{Offset: m.Offset, Kind: kind, ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, Serial: m.Serial, Millis: m.Millis})
		}
	}
	slices.SortFunc(markers, func(a, b repair.Marker) int { return cmp.Compare(a.Offset, b.Offset) })
	return accepted, markers, nil
}

// recordGaps stores the lost offsets and their markers in the metadata of a cluster. It precedes their replacement, and
// returns its number.
func (w *DamageWatch) recordGaps(x *damagedLog, lost repair.Ranges, outcomes gapOutcomes) (acceptance int32, err error) {
	image := w.Image()
	if !image.Clustered() {
		return 0, nil
	}
	topic, exists := image.TopicByID(x.topic.ID) // x.topic may be from before the previous acceptance
	if !exists {
		return 0, node.ErrUnknownTopicID
	}
	acceptance = topic.Partitions[x.Partition].LastAcceptance() + 1
	command := meta.RecordGaps{Topic: x.topic.ID, Partition: x.Partition, Start: x.readable.Start}
	for _, r := range lost {
		command.Gaps = append(command.Gaps, meta.Gap{From: r.From, To: r.To, Epoch: x.partition().LeaderEpoch, Acceptance: acceptance})
	}
	for _, d := range outcomes.decided {
		d.Epoch = x.partition().LeaderEpoch
		command.Transactions = append(command.Transactions, d)
	}
	for _, m := range outcomes.markers {
		command.Markers = append(command.Markers, meta.GapMarker{Offset: m.Offset, Commit: m.Kind == record.ControlCommit,
			ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, Serial: m.Serial, Millis: m.Millis})
	}
	result, err := w.ProposeWithin(w.Closing, node.ProposalTimeout, command)
	if applied, ok := result.(meta.Applied); ok && err == nil {
		err = errors.Join(applied.Errors...)
	}
	if errors.Is(err, meta.ErrStalePartition) {
		return 0, node.ErrNotLeader
	} else if err != nil {
		return 0, fmt.Errorf("%w: cannot record the gap in the metadata: %v", node.ErrLogOffline, err)
	}
	return acceptance, nil
}

// RejectGivenUp fails if batches of a local log have what a gap has replaced. Readers call it because watchGaps may not
// have quarantined those yet.
func RejectGivenUp(log *engine.Log, p *meta.Partition, batches ...[]byte) error {
	for _, some := range batches {
		if givenUp := givenUpIn(p, some); len(givenUp) > 0 {
			return fmt.Errorf("%w: %s still has offsets %s, which an operator has given up", node.ErrLogOffline, log.Label(), spansOf(givenUp))
		}
	}
	return nil
}

// gapCheck has the offsets at which a log was found to agree with the gaps. A truncation needs another leader epoch.
type gapCheck struct {
	epoch, acceptance int32
	agreed            repair.Ranges
	failed            bool
	// cleaned is the offset below which the log was compacted at the last check.
	cleaned int64
	// kept has the offsets whose records were given up and could not be set aside, or quarantined.
	kept repair.Ranges
	// hasAborts says that agreed covers all that the log has of the aborted transactions and their gaps.
	hasAborts bool
}

// agreedIn returns the part of agreed that still holds. A restored log may have applied an original marker in a compaction since.
func (c gapCheck) agreedIn(log readableLog) repair.Ranges {
	return c.agreed.Within(log.copyUnder(c.epoch).Readable()).Without(repair.Between(c.cleaned, log.Cleaned))
}

// lastCheck returns the last result of watchGaps, without what a later acceptance has outdated.
func (w *DamageWatch) lastCheck(p *meta.Partition, log *engine.Log) gapCheck {
	var check gapCheck
	if checks := w.gapChecks.Load(); checks != nil {
		check = (*checks)[log]
	}
	if check.acceptance != p.LastAcceptance() {
		check.agreed, check.hasAborts = nil, false
	}
	return check
}

// RejectExposed fails a read_committed fetch that would deliver an aborted transaction from a log that may have its
// original commit marker. RejectGivenUp notices that only if the fetch includes the marker.
func (w *DamageWatch) RejectExposed(p *meta.Partition, read *engine.ReadPart, aborted []engine.AbortedTxn) error {
	for _, batches := range read.Batches {
		if exposed := repair.Exposed(p.GapTransactions, batches, aborted); len(exposed) > 0 && !w.lastCheck(p, read.Log).hasAborts {
			return fmt.Errorf("%w: %s has offsets %s as committed, which accept-gap has aborted", node.ErrLogOffline, read.Log.Label(), spansOf(exposed))
		}
	}
	return nil
}

// mayHaveGivenUp returns readableLog.GivenUp.
func (w *DamageWatch) mayHaveGivenUp(p *meta.Partition, log *engine.Log, now readableLog) bool {
	check := w.lastCheck(p, log)
	return len(check.kept) > 0 || len(AbortsWithGaps(p).Within(now.copyUnder(check.epoch).Readable()).Without(check.agreedIn(now))) > 0
}

// watchGaps compares each local log with its partition's gaps, once for each leader epoch and acceptance.
func (w *DamageWatch) watchGaps() {
	var checks map[*engine.Log]gapCheck
	for ; w.RealEngine != nil && w.Clustered && w.Closing.Err() == nil; pacing.Sleep(w.Closing, damageInterval) {
		before := checks
		checks = make(map[*engine.Log]gapCheck)
		var kept []adminwire.Damage
		for topic, p := range w.Partitions() {
			log := topic.LocalLog(p.ID)
			if log != nil && len(p.Gaps) == 0 {
				log.HoldCompaction(false) // it may have been opened under other metadata
			}
			if log == nil || len(p.Gaps) == 0 || log.State().Err != nil {
				continue
			}
			check := before[log]
			if last := p.LastAcceptance(); check.epoch != p.LeaderEpoch || check.acceptance != last {
				check = gapCheck{epoch: p.LeaderEpoch, acceptance: last}
			}
			x := w.newDamagedLog(partitionName{topic.Name, p.ID}, topic, log)
			err := w.conform(&x, &check)
			if err != nil && !check.failed && w.Closing.Err() == nil {
				w.Logger.Warn("cannot compare a replica with the accepted gaps; retrying", "topic", topic.Name, "partition", p.ID, "error", err)
			}
			check.failed = err != nil
			check.hasAborts = len(AbortsWithGaps(p).Within(repair.Between(x.readable.Start, x.readable.End)).Without(check.agreed)) == 0
			log.HoldCompaction(!check.hasAborts) // a pass could apply an original commit marker
			if checks[log] = check; len(check.kept) > 0 {
				d := describeDamage(x.partitionName, check.kept)
				d.State, d.GivenUp, d.Error = adminwire.DamageRepairing, true, err.Error()
				kept = append(kept, d)
			}
		}
		w.earlierAborts.keep(checks)
		w.givenUp.Store(&kept)
		w.gapChecks.Store(new(checks))
	}
}

// conform reads the offsets of gaps that check lacks, and discards the records that a log has there.
func (w *DamageWatch) conform(x *damagedLog, check *gapCheck) (failures error) {
	check.agreed, check.kept = check.agreedIn(x.readable), nil
	check.cleaned = x.readable.Cleaned
	unchecked := x.readable.copyUnder(check.epoch).Readable().Without(check.agreed)
	gaps := offsetsOfGaps(x.partition().Gaps)
	var agreed repair.Ranges
	defer func() { check.agreed = check.agreed.Union(agreed) }()
	for _, r := range offsetsOfGaps(gapsAndAborts(x.partition())).Within(unchecked) {
		givenUp, err := w.findGivenUp(x, r)
		for _, part := range slices.Concat(givenUp.Without(gaps), givenUp.Within(gaps)) { // a patch replaces only the latter
			if err == nil {
				err = w.salvage.setAsideRanges(x.topic, x.Partition, x.log.ID(), repair.Ranges{part})
			}
			if err == nil {
				w.Logger.Warn("a replica has records that an operator has given up; they are set aside", "topic", x.Topic, "partition", x.Partition, "from", part.From, "to", part.To-1)
				err = w.RealEngine.Discard(w.Closing, x.log.ID(), part)
			}
			if err != nil {
				check.kept = check.kept.Union(repair.Ranges{part})
			}
		}
		if failures = errors.Join(failures, err); err == nil && len(givenUp) == 0 {
			agreed = append(agreed, r)
		}
	}
	return failures
}

// findGivenUp returns the parts of r in which a log has what a gap has replaced. They end before any batch of a later epoch.
func (w *DamageWatch) findGivenUp(x *damagedLog, r engine.OffsetRange) (found repair.Ranges, err error) {
	gaps, epoch := gapsAndAborts(x.partition()), int32(0)
	for _, g := range gaps {
		if g.From < r.To && g.To > r.From {
			epoch = max(epoch, g.Epoch)
		}
	}
	for next := r.From; next < r.To; {
		ctx, cancel := context.WithTimeout(w.Closing, gapWait)
		batches, err := w.readStored(ctx, nil, x.log, engine.OffsetRange{From: next, To: r.To})
		if cancel(); err != nil {
			return nil, err
		}
		found = found.Union(x.outdatedIn(batches))
		w.earlierAborts.add(x.log, repair.AcceptedAborts(batches), found)
		if next, _, err = node.VisitAll([][]byte{batches}, next, func(batch record.Batch) (bool, error) {
			if batch.LeaderEpoch() > epoch {
				r.To = min(r.To, batch.BaseOffset())
			}
			return true, nil
		}); err != nil {
			return nil, err
		}
	}
	return found.Within(repair.Between(r.From, r.To)), nil
}

// CheckUpload keeps what accept-gap has given up or aborted in other logs out of the store. batches begin at offset.
func (w *DamageWatch) CheckUpload(log *engine.Log, p *meta.Partition, offset int64, batches []byte) error {
	if err := RejectGivenUp(log, p, batches); err != nil || len(p.GapTransactions) == 0 || w.lastCheck(p, log).hasAborts {
		return err
	}
	return w.RejectExposed(p, &engine.ReadPart{Log: log, Batches: [][]byte{batches}}, log.Aborted(nil, offset, log.State().Next))
}
