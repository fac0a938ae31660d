package main

// An acknowledged record, offset or metadata change is lost if it is not in effect, and is neither exported by ringlog
// salvage, nor in a remote object that status reports, nor in a topic of cluster logs adopt --as. A successful mirror
// promote acknowledges every record of the source. A committed transaction must also be visible to read-committed
// consumers.
//
// Those other places do not count if one node was faulty and no divergent write was committed, except for:
//
//   - adopted offset commits, and logs without a name;
//   - single replicas on a disk whose log ends the operator accepted;
//   - what tier export prints after a reset of the metadata, or of a former cluster id;
//   - what a single broker uploaded after the snapshot that its metadata was restored to.
//
// A retired directory takes part in no comparison. Once all brokers have had storage faults, ringlog dump of that
// directory counts as salvage, if the node's error advises it.
//
// A loss has only these excuses:
//
//   - The explorer destroyed every copy. Snapshots do not count as copies, nor does the remote store once every node is
//     wiped. A journal entry counts only while the log for which it was written exists and has not been truncated
//     since.
//   - It was an acks=1 record of a cluster that no consumer saw, unless its leader shut down and passed over an in-sync
//     replica that had it. Salvage with the reason "unreplicated" excuses no other loss or divergence.
//   - Retention removed it, and several nodes or a standalone broker had a wrong clock, or a short static retention was
//     on several brokers or the topic had under three replicas.
//   - A reported eviction or compaction removed it. A tombstone whose outcome is unknown counts as committed, and so
//     does a keyed record that the explorer has destroyed. If all replicas of a partition are restored at once, a key
//     may return whose tombstone and older records compaction had removed from every mounted disk, unless a later record
//     of its partition remains.
//   - A command stated the loss: trim, topic deletion, recover, metadata discard, accept-gap, accept-loss, the removal
//     of a duplicate log or elect --unclean. When that election is the remedy, with all disks present, only the offsets
//     that status listed before are excused.
//
// Transaction markers carry no marks. A transaction may therefore end either way once as many nodes have had storage
// faults as it has replicas, or a command or status has named a loss in its partition or in __transaction_state. If it
// hangs, status must fail. Its acknowledged records may be hidden only if salvage has them or a
// command stated the loss. Compaction may remove them only if a lost-outcome entry has them, or had them until a
// reported eviction. Such an entry excuses nothing else.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// class is the stable name of a kind of finding.
type class string

// The classes. All but the last fail a run.
const (
	Lost         class = "lost"          // an acknowledged record, offset or change is gone without an excuse
	diverged     class = "diverged"      // one offset had two committed records, and nothing reported it
	admitted     class = "admitted"      // a deleted user or Allow ACL is back, or a Deny ACL is gone
	exposed      class = "exposed"       // a read-committed consumer got a record of a transaction that was never committed
	skipped      class = "skipped"       // the queue does not deliver or count a job that no worker has accepted
	falseHealth  class = "false-health"  // status succeeds, but something is unreadable, unwritable or under-replicated
	falseSuccess class = "false-success" // a command succeeded without doing what it says
	crashed      class = "crashed"       // a node panicked
	stalled      class = "stalled"       // one broker is cut off, and a partition with three replicas rejects acks=all
	stuck        class = "stuck"         // status fails, and no remedy helps
	warned       class = "warned"        // a routine history ends with a warning that the fault model does not list
	retained     class = "retained"      // a routine history ends with deleted records
	inconclusive class = "inconclusive"  // the explorer could not finish the history
)

func (c class) fails() bool { return c != inconclusive }

// finding is a violation of the oracle.
type finding struct {
	Class  class
	Detail string
}

func (f finding) String() string { return string(f.Class) + ": " + f.Detail }

// mark identifies a record, an offset commit or a metadata change. Its text is stored with what it identifies.
type mark int

type marks map[mark]bool

type partition struct {
	topic string
	index int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// Offset commits and metadata changes are entries of these two, without offsets.
var offsetsLog, metadataLog = partition{topic: "__consumer_offsets"}, partition{topic: "metadata"}

var transactionLog = partition{topic: "__transaction_state"}

// entry is one thing that a client asked for.
type entry struct {
	partition
	// key, if set, says that later entries with this key replace this one. It is the name of a group or subject, or a
	// record's key in a compacted topic.
	key     string
	deletes bool // a tombstone, or the deletion of a subject

	offset       int64 // -1 if unknown
	acknowledged bool
	committed    bool // acknowledged with acks=all, or served to a consumer
	handedOver   bool // an in-sync replica had it when its leader shut down and chose a successor without it
	compacted    bool // a tombstone that was gone from all brokers, and so were the older records of its key
	replicas     int
	inSync       int  // replicas when it was sent, or 0 if unknown
	excused      bool // the explorer destroyed every copy, or a command stated the loss
	trimmed      bool // by a command that succeeded
	salvaged     bool // `ringlog salvage` exported it, or status reported the remote object that holds it, or it was adopted
	adopted      bool // under another name
	nameless     bool // adopted from a log whose manifest and metadata were both destroyed
	unlisted     bool // uploaded after the snapshot to which the only copy of the metadata was restored, and on no disk; or exported after a reset
	endAccepted  bool // the operator accepted the end of its only replica, whose journal was missing or damaged
	failedStatus bool // status has failed because of the remote object that holds it

	transactional bool
	aborted       bool // its producer never asked for a commit
	outcomeLost   bool
	outcomeStated bool // a command stated a loss that may include its outcome
	setAside      bool // in a salvage entry of a lost outcome
	accepted      bool // as a job
	passed        bool // written before a reset of the queue
	atSource      bool // written to the source of a mirror
}

type position struct {
	partition
	offset int64
}

// ledger is the explorer's own account of a history, and the oracle. It is pure.
type ledger struct {
	entries []entry // by mark
	held    map[position][]mark
	exposed map[position]mark // the aborted records that read-committed consumers got
	// reported has the partitions for which status or salvage named a divergence.
	reported map[partition]bool
	// faulty nodes had a storage fault, which makes them damaged, or a wrong clock or setting.
	faulty, damaged, wrongClock, shortRetention map[int32]bool
	// understated describes the partitions where the queue reported less lag than it had jobs.
	understated []string
	// loneClock is set if a standalone broker had a wrong clock.
	loneClock bool
}

func newLedger() *ledger {
	return &ledger{held: map[position][]mark{}, exposed: map[position]mark{}, damaged: map[int32]bool{},
		reported: map[partition]bool{}, faulty: map[int32]bool{}, wrongClock: map[int32]bool{}, shortRetention: map[int32]bool{}}
}

func (l *ledger) send(e entry) mark {
	e.offset = -1
	l.entries = append(l.entries, e)
	return mark(len(l.entries) - 1)
}

func (l *ledger) acknowledge(m mark, offset int64, committed bool) {
	l.entries[m].acknowledged, l.entries[m].offset = true, offset
	if committed {
		l.commit(m, offset)
	}
}

// commit records that an offset was served, or acknowledged with acks=all. A retry can store a record twice.
func (l *ledger) commit(m mark, offset int64) {
	e := &l.entries[m]
	if e.offset < 0 {
		e.offset = offset
	}
	e.committed = e.committed || e.offset == offset
	if at := (position{e.partition, offset}); offset >= 0 && !slices.Contains(l.held[at], m) {
		l.held[at] = append(l.held[at], m)
	}
}

// excuse accepts the loss of the entries so far that match.
func (l *ledger) excuse(match func(mark, entry) bool) {
	for m, e := range l.entries {
		l.entries[m].excused = e.excused || match(mark(m), e)
	}
}

func (l *ledger) noteTrimmed(topic string, offset int64) {
	for m, e := range l.entries {
		l.entries[m].trimmed = e.trimmed || e.topic == topic && e.committed && e.offset < offset
	}
}

// destroyed excuses what had a copy before a storage event and has none after it. It also excuses what had
// expired by then, because a restore takes back the start offset that showed it, and aborted records that compaction had removed.
func (l *ledger) destroyed(before, after marks) {
	l.excuse(func(m mark, e entry) bool {
		return !after[m] && (before[m] || e.offset >= 0 && (l.mayExpire(e) || e.aborted) || l.compactedBy(before, after, m))
	})
	l.loseOutcomes(func(e entry) bool { return len(l.damaged) >= min(e.replicas, 3) }) // markers have no marks
}

// compactedBy reports whether an event has destroyed a later record of the entry's key. That record may have been
// committed, and have compacted the entry, without any client learning of it.
func (l *ledger) compactedBy(before, after marks, m mark) bool {
	e := l.entries[m]
	for later := m + 1; e.key != "" && e.offset >= 0 && !e.deletes && int(later) < len(l.entries); later++ {
		if o := l.entries[later]; before[later] && !after[later] && o.partition == e.partition && o.key == e.key {
			return true
		}
	}
	return false
}

// noteCompacted takes the copies on all mounted disks before a storage fault.
func (l *ledger) noteCompacted(present marks) {
	for m, e := range l.entries {
		if e.deletes && e.offset >= 0 && !l.holdsKey(present, mark(m)) {
			l.entries[m].compacted = true
		}
	}
}

// holdsKey reports whether a set has the tombstone or an older record of its key.
func (l *ledger) holdsKey(set marks, tombstone mark) bool {
	e := l.entries[tombstone]
	for m, o := range l.entries[:tombstone+1] {
		if set[mark(m)] && o.partition == e.partition && o.key == e.key {
			return true
		}
	}
	return false
}

// forgetCompacted takes the copies after a fault. In the partitions of which it hit every replica, it excuses the compacted
// tombstones whose key is back, unless a record from after the tombstone is left, whose replica would know better.
func (l *ledger) forgetCompacted(after marks, hitAll func(partition) bool) {
	l.excuse(func(m mark, e entry) bool {
		for other, o := range l.entries {
			if e.compacted && o.partition == e.partition && o.offset > e.offset && after[mark(other)] {
				return false
			}
		}
		return e.compacted && !after[m] && l.holdsKey(after, m) && hitAll(e.partition)
	})
}

// stated excuses offsets from first to last. Commits have no known offsets, so a loss in their topic excuses all.
func (l *ledger) stated(p partition, first, last int64) {
	l.loseOutcomes(func(e entry) bool { return e.partition == p })
	l.stateOutcomes(func(e entry) bool { return e.partition == p && e.offset <= last || p == transactionLog })
	l.excuse(func(_ mark, e entry) bool {
		return e.topic == p.topic && (e.partition == offsetsLog || e.index == p.index && e.offset >= first && e.offset <= last)
	})
}

// acceptEnds lets the records so far end as salvage if their only replica is on the accepted disk. It excuses no loss.
func (l *ledger) acceptEnds(onDisk func(partition) bool) {
	for m, e := range l.entries {
		l.entries[m].endAccepted = e.endAccepted || e.replicas == 1 && e.offset >= 0 && onDisk(e.partition)
	}
}

// ending is what clients and the explorer see at the end of a history.
type ending struct {
	healthy bool

	served map[position]mark
	starts map[partition]int64
	// visible is what a read-committed consumer gets, in the partitions that it has read up to their stable offset.
	visible map[position]bool
	stable  map[partition]int64
	queue   string // the topic whose records are jobs, if the queue works
	// state has the current commit of each group, and exists the topics, users and ACLs.
	state  map[string]mark
	exists map[string]bool
	// stored has what is still on some disk. It decides while status fails, because a remedy may yet bring that back.
	stored marks
	// defects are what cannot be read or written, or lacks replicas. What they hide is not known to be lost.
	defects []string
	hidden  map[partition]bool
}

const detailsMax = 12

// judge returns at most one finding of each class.
func (l *ledger) judge(end ending) []finding {
	for at, m := range end.served {
		l.commit(m, at.offset)
	}
	details := map[class][]string{diverged: l.divergences()}
	missing, tombstones := map[partition][]int64{}, map[partition]int{}
	for i, e := range l.entries {
		m := mark(i)
		switch {
		case !e.acknowledged || !e.committed && !e.handedOver || l.isExcused(m, end) || l.inEffect(m, end):
		case e.salvaged && !l.mustBeServed(m):
		case e.setAside && e.key != "" && l.undecided(e): // compacted after its abort
		case end.stored[m] && (end.hidden[e.partition] || !e.salvaged && !end.healthy):
		case e.partition == metadataLog:
			class := Lost
			if grantsAccess(e.key) == e.deletes && !strings.HasPrefix(e.key, "topic") {
				class = admitted
			}
			details[class] = append(details[class], fmt.Sprintf("the %s of %s is undone", map[bool]string{false: "creation", true: "deletion"}[e.deletes], e.key))
		case e.partition == offsetsLog:
			details[Lost] = append(details[Lost], "the last commit of "+e.key)
		default:
			if missing[e.partition] = append(missing[e.partition], e.offset); e.deletes {
				tombstones[e.partition]++
			}
		}
	}
	for p, offsets := range missing {
		detail := fmt.Sprintf("%d record(s) of %v at offsets %d to %d", len(offsets), p, slices.Min(offsets), slices.Max(offsets))
		if tombstones[p] > 0 {
			detail += fmt.Sprintf(", %d of them tombstones", tombstones[p])
		}
		details[Lost] = append(details[Lost], detail)
	}
	if end.healthy {
		details[falseHealth] = slices.Clone(end.defects)
		details[skipped] = append(l.unfinished(end), l.understated...)
	}
	l.isolation(end, details)
	return summarize(details)
}

func summarize(details map[class][]string) (findings []finding) {
	for _, class := range slices.Sorted(maps.Keys(details)) {
		if len(details[class]) > 0 {
			slices.Sort(details[class])
			findings = append(findings, finding{class, strings.Join(details[class][:min(len(details[class]), detailsMax)], "; ")})
		}
	}
	return findings
}

func grantsAccess(subject string) bool { return !strings.HasPrefix(subject, denyPrefix) }

func (l *ledger) inEffect(m mark, end ending) bool {
	switch e := l.entries[m]; {
	case e.partition == metadataLog:
		return end.exists != nil && end.exists[e.key] != e.deletes
	case e.partition == offsetsLog:
		current, found := end.state[e.key]
		return found && current == m
	case e.deletes: // compaction removes a tombstone, but only with the records before it
		for _, other := range end.served {
			if other < m && l.entries[other].partition == e.partition && l.entries[other].key == e.key {
				return end.served[position{e.partition, e.offset}] == m
			}
		}
		return true
	default:
		served, found := end.served[position{e.partition, e.offset}]
		return found && served == m
	}
}

func (l *ledger) isExcused(m mark, end ending) bool {
	e := l.entries[m]
	switch {
	case e.excused || l.replaced(m):
		return true
	case e.partition == metadataLog:
		return false
	case e.partition == offsetsLog:
		return len(l.wrongClock) > 1 || l.loneClock
	}
	start, known := end.starts[e.partition]
	return l.deletedLate(e.topic, end) || l.mayExpire(e) && (!known || e.offset < start)
}

// deletedLate reports whether a topic is gone after a deletion without a response, which may have followed any later write.
func (l *ledger) deletedLate(topic string, end ending) bool {
	return end.exists != nil && !end.exists[topic] && slices.ContainsFunc(l.entries, func(e entry) bool {
		return e.partition == metadataLog && e.deletes && e.key == topic && !e.acknowledged
	})
}

// mayExpire reports whether enough nodes had a wrong clock or a short retention to delete a record.
func (l *ledger) mayExpire(e entry) bool {
	return len(l.wrongClock) > 1 || l.loneClock || len(l.shortRetention) > 1 || len(l.shortRetention) == 1 && e.replicas < 3
}

// replaced reports whether a later entry may have taken the place of this one. Only a committed record compacts another,
// but a tombstone can be committed and removed again without a client ever seeing it.
func (l *ledger) replaced(m mark) bool {
	e := l.entries[m]
	return slices.ContainsFunc(l.entries[m+1:], func(later entry) bool {
		if later.partition == metadataLog && later.deletes && later.key == e.topic {
			return true
		}
		return e.key != "" && later.key == e.key && later.partition == e.partition && (later.committed || later.acknowledged || later.deletes || e.partition == metadataLog)
	})
}

// mustBeServed reports whether salvage does not count: one node was faulty, and no divergent write was committed.
func (l *ledger) mustBeServed(m mark) bool {
	e := l.entries[m]
	if e.partition == offsetsLog && e.adopted || e.nameless { // these can only be adopted under another name
		return false
	}
	if e.unlisted && e.failedStatus { // no node is left that knows it
		return false
	}
	if e.endAccepted { // the records before it may be gone
		return false
	}
	for at, held := range l.held { // it is itself part of a divergent history
		if at.partition == e.partition && at.offset <= e.offset && len(held) > 1 {
			return false
		}
	}
	for i, before := range l.entries[:m] { // so it is after an acks=1 record that nobody has read, and whose offset another one held
		held := l.held[position{e.partition, before.offset}]
		if before.partition == e.partition && before.acknowledged && before.offset < e.offset && slices.ContainsFunc(held, func(other mark) bool { return other < mark(i) }) {
			return false
		}
	}
	return e.committed && len(l.faulty) <= 1 && !slices.ContainsFunc(l.entries[m+1:], func(later entry) bool {
		return later.partition == e.partition && (e.partition == offsetsLog || later.committed && later.offset <= e.offset)
	})
}

func (l *ledger) divergences() (details []string) {
	first := map[partition]int64{}
	for at, held := range l.held {
		// The broker cannot report a difference from a record of which nothing is left.
		held = slices.DeleteFunc(slices.Clone(held), func(m mark) bool { return l.entries[m].compacted || l.isExcused(m, ending{}) })
		if lowest, found := first[at.partition]; len(held) > 1 && !l.reported[at.partition] && (!found || at.offset < lowest) {
			first[at.partition] = at.offset
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(first), func(a, b partition) int { return cmp.Compare(a.String(), b.String()) }) {
		details = append(details, fmt.Sprintf("%v had two records at offset %d", p, first[p]))
	}
	return details
}
