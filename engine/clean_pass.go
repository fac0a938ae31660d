package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/compact"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/record"
)

// cleanPass compacts one log once (package compact decides what that means):
//
//	map keys of the dirty part ─▶ each group of segments: copy what stays ─▶ flush ─▶ swap ─▶ "cleaned"
//
// The log goes on meanwhile; what the pass reads is sealed. It holds the log's metaLock only
// while a group is swapped, and memory of the cold pool only while it reads a segment
// (clean_ahead.go). A crash leaves each group as it was or as it became, in order: what is older is
// rid of its superseded records before what has superseded them can go.
//
// Retention does not wait for a pass. If it deletes segments, the pass keeps its key map and its swaps, and gives up
// only the group that had one of them.
type cleanPass struct {
	log      *Log
	job      *job
	view     view      // of the log when the pass began
	config   LogConfig // when the pass began
	decision compact.Decision
	epochs   []segment.Epoch
	file     cleanedFile // its memory is used again
	// mayNotRepair is set if the pass belongs to a repair, and then replaces Log.mayNotClean.
	mayNotRepair func() error

	// What was read, and what became of it.
	segments                int
	bytesBefore, bytesAfter int64
	dropped                 int64 // records
	readBytes               int64 // from the disk, for the map and the copies
	dirtyBytes              int64 // of bytesBefore
}

// stopped says why the pass must end, or nil. It is asked between steps, and before each change of the log.
func (p *cleanPass) stopped() error {
	if p.view.overtaken() {
		return errCleanStopped
	}
	if p.mayNotRepair != nil {
		return p.mayNotRepair()
	}
	now := &p.log.config
	keepsLonger := now.CompactionLagMinMillis > p.config.CompactionLagMinMillis || now.TombstoneMillis > p.config.TombstoneMillis
	if keepsLonger {
		return errCleanStopped
	}
	return p.log.mayNotClean()
}

func (p *cleanPass) run(j *job) error {
	p.job = j
	j.urgent = func() bool { return p.stopped() != nil } // a truncation may wait for the pass to end
	l := p.log
	if err := p.stopped(); err != nil {
		return err
	}
	if err := p.settleDoubt(); err != nil {
		return err
	}
	d, of := l.decideClean()
	if d.Reason == compact.None {
		return errCleanStopped
	}
	p.config, p.decision, p.epochs = l.config, d, slices.Clone(l.epochs)
	segments := slices.Clone(l.segments[:len(of.Segments)])
	rules := compact.Rules{NowMillis: j.shard.expiryMillis(), TombstoneMillis: l.config.TombstoneMillis, End: d.From}
	rules.Skipped = j.shard.expiryPaused // no delete horizon is set from a time that is not agreed
	rules.Replicated, rules.CleanedEverywhere = l.replication.role.Kind != RoleSole, l.replication.role.Cleaned
	rules.Transactions = l.transactionRules()
	if d.Reason != compact.Expired {
		m, err := p.mapKeys(segments)
		if err != nil {
			return err
		}
		rules.Keys, rules.End = m.Keys, m.End()
	}
	// Batches only leave the replica's memory, and those that enter it lie above what is
	// compacted: what is asked once is enough for the pass.
	if !j.shard.faults.forgetProducers.on() {
		var err error
		if rules.Remembered, err = l.rememberedBatches(j); err != nil {
			return err
		}
	}
	if err := p.cleanAll(of, segments, of.Chosen(d, rules.End), rules); err != nil {
		return err
	}
	l.replica.ForgetAborted(rules.Transactions.ExpiredEnd)
	return p.record(rules.End)
}

// cleanAll cleans the chosen segments, in order. Where the disk has no space for what is left of some together, fewer
// are tried, then those that were replaced already are waited for, then the shard's reserve is used, and in the end one
// segment is left as it is, for a later pass: those behind it may make the space that it needs. The error is of the first
// that was left.
//
// A group that retention overtakes starts again with one segment, and each further group may be twice as long. The
// pass thus gets ahead of the deletions, which a long group at the log's start would meet again and again.
func (p *cleanPass) cleanAll(of compact.Log, segments []*segmentFile, chosen []int, rules compact.Rules) (left error) {
	lead := len(chosen)
	for most := len(chosen); len(chosen) > 0; {
		n, err := p.clean(of, segments, chosen[:min(most, lead, len(chosen))], rules)
		var room *roomError
		switch {
		case err == nil:
			chosen, most, lead = chosen[n:], len(chosen), min(2*lead, len(chosen))
		case p.overtaken(err, segments[chosen[0]]):
			chosen, lead = slices.DeleteFunc(chosen, func(i int) bool { return segments[i].gone }), 1
		case !errors.As(err, &room):
			return err
		case room.fit > 0:
			most = room.fit
		default:
			waited, err := p.awaitSpace()
			if err != nil {
				return err
			}
			if !waited && (isWatermark(room) || !p.job.shard.reserve.give(p.job)) {
				left = cmp.Or(left, room.cause)
				rules.Skipped = !p.job.shard.faults.forgetSkipped.on()
				chosen, most = chosen[1:], len(chosen)
			}
		}
	}
	return left
}

// overtaken reports whether err only says that f was deleted from the log's start. Nothing older is left then, so the
// pass can ignore its records.
func (p *cleanPass) overtaken(err error, f *segmentFile) bool {
	return errors.Is(err, errOvertaken) && f.gone && f.NextOffset <= p.log.start
}

// roomError says that the disk has no space for what is left of some segments.
type roomError struct {
	fit   int // so many of them may find it
	cause error
}

// Error says it.
func (e *roomError) Error() string { return e.cause.Error() }

// Unwrap returns the cause.
func (e *roomError) Unwrap() error { return e.cause }

// awaitSpace waits until files that left their logs have given back their space, and says whether there were any.
func (p *cleanPass) awaitSpace() (waited bool, err error) {
	s := p.job.shard
	s.cleaner.starved = true
	defer func() { s.cleaner.starved = false }()
	for ; err == nil && s.checkpointer.freeing > 0; waited = true {
		err = p.sleep(cleanMemoryWait)
	}
	return waited, err
}

// mapKeys reads the dirty part.
func (p *cleanPass) mapKeys(segments []*segmentFile) (*compact.Mapper, error) {
	d, s := p.decision, p.job.shard
	m := compact.NewMapper(compact.NewKeys(d.From, d.To-d.From, s.options.CleanKeyBytes/s.share.engine), d.From)
	m.Transactions = p.log.transactionRules()
	for _, f := range segments {
		if f.NextOffset <= d.From || f.BaseOffset >= d.To || m.Full() {
			continue
		}
		if err := p.read(f, &cleanReader{add: m.Add}, nil); err != nil && !p.overtaken(err, f) {
			return nil, err
		}
	}
	return m, nil
}

// clean writes the first of the chosen segments anew, with as many of those behind it as fit into one file, and
// puts that in their place, unless it would be the same. It returns how many they were.
func (p *cleanPass) clean(of compact.Log, segments []*segmentFile, chosen []int, rules compact.Rules) (n int, err error) {
	l, j := p.log, p.job
	out := &p.file
	keep := false
	defer func() {
		if !keep {
			out.discard(j)
		}
	}()
	if err := out.create(j, l, segments[chosen[0]].BaseOffset); err != nil {
		return 0, lacksRoom(err, 0)
	}
	c := compact.NewCopier(rules, out.base, record.DecompressedBytesMax)
	var sources []*segmentFile
	group := compact.Group{First: chosen[0]}
	for n == 0 || n < len(chosen) && of.JoinsGroup(l.cleanPolicy(), p.decision, group, chosen[n]) {
		f := segments[chosen[n]]
		if err := p.copy(f, segments[group.First], c); err != nil {
			return 0, lacksRoom(err, n)
		}
		group.Add(&of.Segments[chosen[n]], out.index.Position, c.HasRecords())
		sources = append(sources, f)
		n++
	}
	c.Finish()
	if err := out.take(c, int64(l.config.IndexIntervalBytes)); err != nil {
		return 0, err
	}
	// A follower may have copied tombstones whose horizon its summary does not know yet.
	if c.Changed() || n > 1 || c.Horizon() != sources[0].HorizonMillis {
		if err := out.finish(p); err != nil {
			return 0, lacksRoom(err, n-1)
		}
		if keep, err = p.swap(sources, out.summary(sources, c.Horizon()), true); err != nil {
			return 0, err
		}
	}
	p.count(c, sources, rules.End)
	return n, p.stopped()
}

// lacksRoom makes a roomError of a lack of space.
func lacksRoom(err error, fit int) error {
	if isFull(err) {
		return &roomError{fit, err}
	}
	return err
}

// copy copies what stays of f to the new file, whose group begins with first.
func (p *cleanPass) copy(f, first *segmentFile, c *compact.Copier) error {
	out, interval := &p.file, int64(p.log.config.IndexIntervalBytes)
	r := &cleanReader{add: c.Add, ended: func() error { return out.take(c, interval) }}
	if err := p.job.within(p.log.viewOf(first), func() error { return p.read(f, r, p.write) }); err != nil {
		return err
	}
	if c.Next() != f.NextOffset {
		return &segment.CorruptError{File: f.path(), Offset: f.Bytes, Reason: fmt.Sprintf("the segment ends at offset %d instead of %d", c.Next(), f.NextOffset)}
	}
	return nil
}

// count adds up what became of a group, whose keys were mapped below end.
func (p *cleanPass) count(c *compact.Copier, sources []*segmentFile, end int64) {
	p.segments += len(sources)
	for _, f := range sources {
		p.bytesBefore += f.Bytes
		if dirty := min(f.NextOffset, end) - max(f.BaseOffset, p.decision.From); dirty > 0 {
			p.dirtyBytes += int64(float64(f.Bytes) * float64(dirty) / float64(f.NextOffset-f.BaseOffset))
		}
	}
	p.bytesAfter += p.file.index.Position
	p.dropped += c.Dropped()
	p.job.shard.counters.cleanDropped.Add(c.Dropped())
}

// write writes what is ready of the new segment. A step is a window of the scheduler, so that latency does not limit it.
func (p *cleanPass) write() error {
	s := p.job.shard
	step := min(s.queue.policy.TransferWindow(), int64(s.cleanChunks())*coldBytesMax/2)
	if p.file.have < int(max(step, scheduler.OverlapBytes)) {
		return nil
	}
	return p.file.write(p, plan.PieceBytes)
}
