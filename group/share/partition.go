package share

import (
	"cmp"
	"math"

	"ringlog/internal/base/planted"
)

// Partition is a share-partition. It is not safe for concurrent use.
type Partition struct {
	// Counts are for metrics.
	Counts Counts
	// Unused are disjoint ranges that never had records. They do not count as lost, and are not stored.
	Unused []Hole
	// KeepDead says that the records which die without Settings.DeadLetters are kept as dead jobs. CompleteDeadList implies it.
	KeepDead bool
	// KeepWaiting says that the jobs which wait may be parked in pages.
	KeepWaiting bool

	settings Settings
	// next is the first offset that was never admitted, and epoch the leader epoch of the record before it, or -1.
	next  int64
	epoch int32
	// epochs are the latest ones in which records were admitted, oldest first.
	epochs []epochStart
	// runs are the unfinished offsets below next that are not parked, ascending. unfinished is their number, and delayed
	// that of the available ones with a due time.
	runs       []run
	unfinished int64
	delayed    int64
	waiting    waitingJobs
	rounds     rounds
	lost       int64
	// occupied are the holders of records on their last attempt.
	occupied []Holder
	marks    marks
	receipts receipts
	kept     deadJobs
	ledger   deadLedger

	sequence, committed uint64
	// nowMillis is the time of the last Tick. No lock expires and no run becomes due before wakeMillis.
	nowMillis, wakeMillis int64
	// nextTimestamp is the largest timestamp of the batch at next if Settings.DelayMillis has held it back, else 0.
	nextTimestamp int64
	order         keyOrder
}

// New returns a share-partition that starts at offset. epoch is the leader epoch of the record before it, or -1.
func New(offset int64, epoch int32) *Partition { return &Partition{next: offset, epoch: epoch} }

// Configure applies the group's settings. It must be called before the first delivery.
func (p *Partition) Configure(nowMillis int64, s Settings) {
	p.settings, p.order = s, keyOrder{}
	for i := range p.runs {
		r := &p.runs[i]
		if !s.Ordered {
			r.key, r.keyed, r.blocked, r.follower = 0, false, false, false
		}
		switch {
		case r.state == available && r.count >= s.DeliveryLimit:
			p.archive(r, Exhausted, reasonLimitLowered)
		case r.state == archiving && !s.DeadLetters:
			p.finishDead(r)
		}
	}
	p.compact()
	p.wakeMillis = 0
	p.Tick(nowMillis)
}

// Touch raises and returns the sequence number, which asks for a store.
func (p *Partition) Touch() uint64 {
	p.sequence++
	return p.sequence
}

// Dirty reports whether there are changes that no committed snapshot has.
func (p *Partition) Dirty() bool { return p.committed < p.sequence }

// Commit notes that the snapshot with that sequence number is durable.
func (p *Partition) Commit(sequence uint64) {
	p.committed = max(p.committed, sequence)
	p.kept.changes.commit(sequence)
	p.waiting.changes.commit(sequence)
}

// Committed reports whether the change with that sequence number is durable.
func (p *Partition) Committed(sequence uint64) bool {
	return sequence <= p.committed || planted.ConfirmUnstored.On()
}

// Position returns the first offset that was never admitted and the leader epoch of the record before it, or -1.
func (p *Partition) Position() (next int64, epoch int32) { return p.next, p.epoch }

// Start returns the first unfinished offset.
func (p *Partition) Start() int64 {
	start := p.next
	if len(p.runs) > 0 {
		start = p.runs[0].first
	}
	if p.waiting.jobs > 0 {
		start = min(start, p.waiting.first)
	}
	return start
}

// Tick expires locks and ends back-offs. Call it before other operations; it is cheap when nothing is due.
func (p *Partition) Tick(nowMillis int64) {
	setBack := nowMillis < p.nowMillis
	if p.nowMillis = nowMillis; nowMillis < p.wakeMillis && !setBack {
		return
	}
	p.wakeMillis = math.MaxInt64
	for i := range p.runs {
		r := &p.runs[i]
		switch {
		case r.untilMillis == 0:
		case r.untilMillis > nowMillis && r.state == acquired:
			p.wait(r, min(r.untilMillis, nowMillis+p.settings.LockMillis))
		case r.untilMillis > nowMillis:
			p.wait(r, min(r.untilMillis, nowMillis+DelayMillisMax))
		case r.state == acquired:
			p.Counts.Expired += r.size()
			p.fail(r, p.backoffMillis(r.count), cmp.Or(r.reason, reasonLockExpired))
		case r.postponed:
			p.rounds.ripe = true
		default:
			r.untilMillis = 0
		}
	}
	p.compact()
}

// NextMillis is when time alone can next make a record available; math.MaxInt64 is never.
func (p *Partition) NextMillis() int64 {
	at := p.wakeMillis
	if w := &p.waiting; w.jobs > 0 && w.earliestMillis > p.nowMillis { // those that are due wait for a fetch, not for a time
		at = min(at, w.earliestMillis)
	}
	if p.tooRecent(p.nextTimestamp) {
		at = min(at, min(p.nextTimestamp, math.MaxInt64-DelayMillisMax)+p.settings.DelayMillis)
	}
	return at
}

func (p *Partition) wait(r *run, untilMillis int64) {
	r.untilMillis, p.wakeMillis = untilMillis, min(p.wakeMillis, untilMillis)
}

// Trim counts the offsets below the log start as lost. Locked records stay, since their holders may still finish them.
func (p *Partition) Trim(start int64) {
	for len(p.marks.recent) > 0 && p.marks.recent[0] < start {
		p.marks.recent = p.marks.recent[1:]
	}
	p.trimDead(start)
	if p.Start() >= start {
		return
	}
	p.loseWaiting(Hole{0, start - 1})
	lost := max(start-p.next, 0)
	if lost > 0 {
		lost -= overlap(p.Unused, p.next, start-1)
		p.marks.remove(p.next, start-1)
		p.next, p.nextTimestamp = start, 0 // the epochs stay, in case an older copy of the log returns
	}
	for i := range p.split(start) {
		r := &p.runs[i]
		if r.keyed = p.settings.Ordered; r.state == available { // a key that is unknown can no longer be read
			r.state = finished
			lost += r.size()
			p.marks.remove(r.first, r.last)
		}
	}
	p.compact()
	p.countLost(lost)
}

// Truncate forgets the offsets from end on, because the log lost them and will use them for other records. The
// unfinished ones count as lost, unless they are dead already.
func (p *Partition) Truncate(end int64) {
	if end >= p.next || planted.KeepDivergedState.On() {
		return
	}
	p.marks.remove(end, math.MaxInt64)
	p.forgetDead(Hole{end, math.MaxInt64})
	p.ledger.exactFrom, p.ledger.earlierUntil = min(p.ledger.exactFrom, end), min(p.ledger.earlierUntil, end)
	for len(p.epochs) > 0 && p.epochs[len(p.epochs)-1].offset >= end {
		p.epochs = p.epochs[:len(p.epochs)-1]
	}
	p.loseWaiting(Hole{end, math.MaxInt64})
	at := p.split(end)
	for _, r := range p.runs[at:] {
		if r.state != archiving {
			p.countLost(r.size())
		}
	}
	p.runs, p.next = p.runs[:at], end
	p.compact()
	p.Touch()
}

// Status describes a share-partition.
type Status struct {
	Start                                     int64
	Waiting, InFlight, BackedOff, DeadPending int64
	Dead, Lost                                int64
	// DeadUnlisted is the part of Dead that only dead letters know. DeadRemoved are dead jobs whose records have left the log.
	DeadUnlisted, DeadRemoved int64
}

// Lag is the number of unfinished offsets.
func (s Status) Lag() int64 { return s.Waiting + s.InFlight + s.BackedOff + s.DeadPending }

// Status counts the unfinished offsets of a log that ends at end.
func (p *Partition) Status(nowMillis, end int64) Status {
	s := Status{Start: p.Start(), Waiting: max(end-p.next, 0), Dead: p.deadCount(), Lost: p.lost}
	s.DeadUnlisted, s.DeadRemoved = p.ledger.unlisted, p.ledger.removed
	ready := p.waiting.ready(nowMillis, math.MaxInt64)
	s.Waiting += ready
	s.BackedOff = p.waiting.jobs - ready
	for i := range p.runs {
		switch r := &p.runs[i]; {
		case r.state == acquired:
			s.InFlight += r.size()
		case r.state == archiving:
			s.DeadPending += r.size()
		case r.untilMillis > nowMillis:
			s.BackedOff += r.size()
		default:
			s.Waiting += r.size()
		}
	}
	return s
}
