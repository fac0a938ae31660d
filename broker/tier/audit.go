package tier

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// A leader checks that a partition's remote records can be read: when it starts to lead, every auditPause, and every
// period while something fails, as far as auditsMax allows. That needs no claim. Any broker also follows up the reads
// that failed on it, and leaves a note (note.go) if they have found corruption.
//
// A broker checks at most 64 partitions every five seconds, those with failed reads first, so a pass over 10,000 takes
// at least 13 minutes. No note is stored if the store is mismatched or rejects writes. Reads survive a missing
// catalogue if a newer one provably has the same segments.

const (
	auditPause = time.Hour
	// A fault is reported once it has lasted for this many periods. One that may end by itself gets longer.
	damagePeriods, outagePeriods = 3, 12
	// suspectsMax bounds the failed reads that are followed up, and faultsMax the faults that are reported.
	suspectsMax, faultsMax = 1024, 20
	// auditsMax bounds the partitions that one step checks, and those with a known fault.
	auditsMax = 64
)

// suspect notes a read that failed at an offset of a segment, or in a catalogue.
func (t *Tier) suspect(ctx context.Context, key string, offset int64, err error) {
	id, ok := parseObject(objstore.Object{Key: key})
	if err == nil || !ok || ctx.Err() != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.suspects[id]; !known && len(t.suspects) < suspectsMax {
		t.suspects[id] = offset
	}
}

func (t *Tier) clearSuspect(id objectID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.suspects, id)
}

// audit is what is known of one partition.
type audit struct {
	tried time.Time
	at    time.Time // of the last result
	fault *adminwire.RemoteFault
	since time.Time // of the first in a series of faults
}

func (a *audit) note(fault *adminwire.RemoteFault, now time.Time) {
	if a.fault == nil {
		a.since = now
	}
	a.at, a.fault = now, fault
}

func (a *audit) lasting(period time.Duration) bool {
	if a.fault != nil && a.fault.Cause == adminwire.RemoteUnavailable {
		return a.at.Sub(a.since) >= outagePeriods*period
	}
	return a.fault != nil && a.at.Sub(a.since) >= damagePeriods*period
}

// auditTarget is a partition to check. log is nil unless this broker leads it.
type auditTarget struct {
	log      Log
	failing  bool
	suspects map[objectID]int64
}

func (t *Tier) auditTargets() map[partitionKey]auditTarget {
	t.mu.Lock()
	defer t.mu.Unlock()
	targets := map[partitionKey]auditTarget{}
	for key, task := range t.tasks {
		err := cmp.Or(t.storeErr, task.err)
		targets[partitionKey{key.topic, key.partition}] = auditTarget{log: task.partition.Log, failing: err != nil && !errors.Is(err, ErrWaiting)}
	}
	for id, offset := range t.suspects {
		key := partitionKey{id.Topic, id.Partition}
		target := targets[key]
		if target.suspects == nil {
			target.suspects = map[objectID]int64{}
		}
		target.suspects[id] = offset
		targets[key] = target
	}
	return targets
}

// auditor finds the unreadable records. One goroutine uses it.
type auditor struct {
	*Tier
	period time.Duration
	audits map[partitionKey]*audit
}

// dueAudits picks the partitions to check. Known faults keep their places, so that a remedy shows at once. The other
// places go to failed reads, and then to those that have waited longest.
func dueAudits(targets map[partitionKey]auditTarget, audits map[partitionKey]*audit, period time.Duration, now time.Time) (due []partitionKey) {
	var suspected, others []partitionKey
	places := auditsMax
	for key, target := range targets {
		state := audits[key]
		switch age := now.Sub(state.at); {
		case state.fault != nil:
			if places--; age >= period {
				due = append(due, key)
			}
		case age >= period && len(target.suspects) > 0:
			suspected = append(suspected, key)
		case age >= auditPause || age >= period && target.failing:
			others = append(others, key)
		}
	}
	for _, keys := range [][]partitionKey{suspected, others} {
		slices.SortFunc(keys, func(a, b partitionKey) int { return audits[a].tried.Compare(audits[b].tried) })
		keys = keys[:min(len(keys), places)]
		due, places = append(due, keys...), places-len(keys)
	}
	return due
}

func (a *auditor) step(ctx context.Context, now time.Time) {
	var group errgroup.Group
	group.SetLimit(roundsParallel)
	var outage atomic.Pointer[error] // spares each further partition a timeout
	targets, audits := a.auditTargets(), map[partitionKey]*audit{}
	for key := range targets {
		audits[key] = cmp.Or(a.audits[key], new(audit))
	}
	for _, key := range dueAudits(targets, audits, a.period, now) {
		audits[key].tried = now
		group.Go(func() error {
			if fault, ok := a.auditPartition(ctx, key, targets[key], &outage); ok {
				audits[key].note(fault, now)
			}
			return nil
		})
	}
	_ = group.Wait() // no function fails
	var faults []adminwire.RemoteFault
	for _, state := range audits {
		if state.lasting(a.period) {
			faults = append(faults, *state.fault)
		}
	}
	slices.SortFunc(faults, func(a, b adminwire.RemoteFault) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.audits, a.unreadable = audits, faults[:min(len(faults), faultsMax)]
}

// Unreadable returns the first few partitions whose remote records have stayed unreadable. It does not block.
func (t *Tier) Unreadable() []adminwire.RemoteFault {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unreadable
}

// auditPartition returns nil if all is readable. ok is false if the partition changed during the check.
func (t *Tier) auditPartition(ctx context.Context, key partitionKey, target auditTarget, outage *atomic.Pointer[error]) (fault *adminwire.RemoteFault, ok bool) {
	localStart := int64(math.MaxInt64)
	if target.log != nil { // before the image, which then covers all that was deleted locally
		status, err := target.log.Status(ctx)
		if err != nil {
			return nil, false
		}
		localStart = status.Frontiers.Start
	}
	image := t.options.Image()
	log := image.RemoteLog(key.topic, key.partition)
	topic, exists := image.TopicByID(key.topic)
	unused := !exists || !topic.Tiered() || localStart <= log.Start
	if unused || log.Empty() {
		for id := range target.suspects {
			t.clearSuspect(id)
		}
	}
	if unused {
		return nil, true
	}
	var err error
	if known := outage.Load(); known != nil {
		err = *known
	} else if fault, err = t.findFault(ctx, log, localStart, target); err != nil && t.writable() != nil {
		outage.Store(&err)
	}
	if err != nil && target.log != nil && !log.Empty() {
		fault = &adminwire.RemoteFault{From: log.Start, To: min(log.End, localStart), Cause: adminwire.RemoteUnavailable, Detail: err.Error()}
	}
	if fault != nil {
		fault.Topic, fault.Partition, fault.From = topic.Name, key.partition, max(fault.From, log.Start)
	}
	return fault, ctx.Err() == nil && !t.outdated(log)
}

// findFault checks the offsets below localStart, bypassing the caches. Its error is that of a failed request.
func (t *Tier) findFault(ctx context.Context, log meta.RemoteLog, localStart int64, target auditTarget) (*adminwire.RemoteFault, error) {
	mismatch := t.Mismatch() != nil
	if log.Empty() && !mismatch {
		return nil, nil
	}
	objects, err := t.options.Store.List(ctx, t.prefix(log))
	if err != nil {
		return nil, err
	}
	stored, notes, later := map[objectID]bool{}, map[string][]int64{}, false
	for _, object := range objects {
		if id, ok := parseObject(object); ok {
			stored[id], later = true, later || id.Version > log.Version && id.Base >= log.Start && id.Base < localStart
		} else if key, offset, ok := parseNote(object); ok {
			notes[key] = append(notes[key], offset)
		}
	}
	var segments catalogue
	if !log.Empty() {
		segments, err = t.loadCatalogue(ctx, log)
	}
	served := map[objectID]bool{}
	for _, s := range segments.from(log.Start) {
		served[segmentID(log, s)] = true
	}
	if err != nil && !isDamage(err) {
		return nil, err
	}
	for id := range target.suspects {
		if !served[id] {
			t.clearSuspect(id)
		}
	}
	if err != nil && target.log == nil {
		return nil, nil
	} else if err != nil {
		return t.catalogueFault(ctx, log, localStart, err)
	}
	for _, s := range segments.from(log.Start) {
		id, key := segmentID(log, s), t.segmentKey(log, s)
		fault := &adminwire.RemoteFault{From: s.Base, To: s.Next, Cause: adminwire.RemoteMissing, Detail: key}
		offset, suspected := target.suspects[id]
		if !stored[id] && s.Base < localStart && (target.log != nil || suspected) {
			return fault, nil
		}
		offsets := slices.Clone(notes[key])
		if suspected {
			offsets = append(offsets, offset)
		}
		for _, offset := range offsets {
			noted := slices.Contains(notes[key], offset)
			switch err := t.recheck(ctx, key, s, max(offset, log.Start)); {
			case isDamage(err) && stored[id]:
				if fault.Cause = adminwire.RemoteCorrupt; !noted {
					t.putNote(ctx, key, offset)
				}
				return fault, nil
			case err != nil && !isDamage(err):
				return nil, err
			case noted:
				t.deleteNote(ctx, key, offset)
			}
		}
		if suspected {
			t.clearSuspect(id)
		}
	}
	gap := &adminwire.RemoteFault{From: max(log.Start, log.End), To: localStart, Cause: adminwire.RemoteGap}
	switch {
	case target.log == nil || gap.From >= gap.To || log.Empty() && !later:
		return nil, nil
	case mismatch:
		gap.Cause = adminwire.RemoteOutdated
	}
	return gap, nil
}

// catalogueFault tells by what a takeover would find whether it needs to accept loss.
func (t *Tier) catalogueFault(ctx context.Context, log meta.RemoteLog, localStart int64, cause error) (*adminwire.RemoteFault, error) {
	found, err := t.salvageLog(ctx, log)
	if err != nil {
		return nil, err
	}
	fault := &adminwire.RemoteFault{From: log.Start, To: min(log.End, localStart), Cause: adminwire.RemoteMissing, Detail: t.catalogueKey(log)}
	if found.complete {
		fault.Cause = adminwire.RemoteOutdated
	} else if errors.Is(cause, engine.ErrCorrupt) {
		fault.Cause = adminwire.RemoteCorrupt
	}
	return fault, nil
}

// recheck downloads a segment's index and the block at offset.
func (t *Tier) recheck(ctx context.Context, key string, s segment, offset int64) error {
	x, err := t.downloadIndex(ctx, key, s)
	blocks := x.from(offset)
	if err != nil || len(blocks) == 0 {
		return err
	}
	own := streams{next: map[cacheKey]chan io.ReadCloser{}}
	read := own.enqueue(t.options.Store, key, blocks[0], 0)
	read.awaitTurn()
	defer read.finish()
	return t.downloadBlock(ctx, read, blocks[0], make([]byte, blocks[0].Bytes))
}
