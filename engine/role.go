package engine

import (
	"fmt"
	"slices"
	"sync"

	"ringlog/engine/segment"
)

// RoleKind is the part that a log plays in its partition.
type RoleKind uint8

const (
	// RoleSole is the only replica: what is durable here is committed.
	RoleSole RoleKind = iota
	// RoleLeader accepts produces and commits them up to Role.Limit.
	RoleLeader
	// RoleFollower accepts only batches copied under Role.Cursor.
	RoleFollower
)

// Role is everything that a shard needs to know about a log's other replicas.
type Role struct {
	Kind RoleKind
	// Epoch is the partition's leader epoch.
	Epoch int32
	// BelowMinISR says that a leader has fewer in-sync replicas than min.insync.replicas.
	BelowMinISR bool
	// Isolated says that a leader reaches neither the metadata quorum nor all in-sync replicas, so it cannot commit.
	Isolated bool
	// Limit bounds the high watermark. On a leader it is what all in-sync followers hold, on a follower the leader's
	// high watermark.
	Limit int64
	// Cleaned is the offset below which every replica is compacted. Tombstones above it are kept.
	Cleaned int64
	// Cursor identifies the stream that a follower copies from; 0 is none.
	Cursor uint64
	// Yield, if not 0, identifies a handover of the leadership, during which Append.LeaderOnly is ignored.
	Yield uint64
	// Matched says that the leader has confirmed that a follower's log is a prefix of its own.
	Matched bool
	// Awaited is the follower for which Limit has waited. It only explains delays.
	Awaited int32
}

// Epochs lists where each leader epoch begins in a log, in ascending order.
type Epochs []segment.Epoch

// Last returns the epoch of the last batch, or -1.
func (e Epochs) Last() int32 {
	if len(e) == 0 {
		return -1
	}
	return e[len(e)-1].Epoch
}

// End returns the largest listed epoch at or below epoch and the offset where it ends in a log that ends at next.
// An epoch below all listed ones ends where the first of them begins.
func (e Epochs) End(epoch int32, next int64) (largest int32, end int64) {
	for _, entry := range slices.Backward(e) {
		if entry.Epoch <= epoch {
			return entry.Epoch, next
		}
		next = entry.Start
	}
	return epoch, next
}

// LogState is a consistent view of a log that was opened with LogSpec.Replicated.
type LogState struct {
	Frontiers
	// Role is the role in effect.
	Role Role
	// Epochs must not be modified.
	Epochs Epochs
	// Stored is the end of what may be acknowledged: Durable, or Written on a relaxed topic.
	Stored int64
	// TailStart is the first offset that was in memory at the last change.
	TailStart int64
	// Cleaned is the offset below which this log is compacted.
	Cleaned int64
	// Err says why the log is poisoned or closed.
	Err error
	// Damage describes a range that is corrupt or repeatedly unreadable. The rest of the log still works.
	Damage error
	// Unreadable counts the offsets that are quarantined, or were before a restart and have not been checked again.
	Unreadable int64
	// NoSpace counts the appends that were rejected for lack of space.
	NoSpace int64
	// LeaderOnlyEnd is above the base offset of every batch in the log that was acknowledged with Append.LeaderOnly since
	// the log was opened, under any leader epoch. It is 0 if none was.
	LeaderOnlyEnd int64
	// AwaitedEnd is the log end after the last produce without Append.LeaderOnly under the present leader epoch, or 0.
	AwaitedEnd int64
	// EpochUnconfirmed says that recovery found the last epoch only in a batch header, where corruption may have raised it.
	// It is cleared when the log leads or matches its leader.
	EpochUnconfirmed bool
	// Light says that the log gets far fewer bytes than most on its disk, so that its batches should not wait behind theirs.
	Light bool
}

// logReplication connects a log to the code that replicates it.
type logReplication struct {
	// Owned by the shard.
	enabled       bool
	noSpace       int64
	leaderOnlyEnd int64
	awaitedEnd    int64
	role          Role
	unstored      deque[unstoredBatch]
	readErrors    readErrors

	epochUnconfirmed bool // see LogState; owned by the shard

	mu      sync.Mutex
	wanted  Role
	pending bool       // wanted is not in effect yet, and the shard has been told
	config  *LogConfig // not in effect yet, or nil
	state   LogState
	changed func()
}

// Watch sets the function that is called when State has changed; under RoleSole, only when the role has. It runs on the
// shard's thread and must not block.
func (l *Log) Watch(changed func()) {
	l.replication.mu.Lock()
	defer l.replication.mu.Unlock()
	l.replication.changed = changed
}

// State returns the state of a replicated log as of its shard's last turn. It is safe for concurrent use.
func (l *Log) State() LogState {
	l.replication.mu.Lock()
	defer l.replication.mu.Unlock()
	return l.replication.state
}

// SetRole gives a replicated log a role, without blocking and without waiting for disk work. Appends submitted
// afterwards see this role or a later one. Each call also lets the replica expire produces that are past their deadline.
func (e *Engine) SetRole(l *Log, role Role) {
	r := &l.replication
	r.mu.Lock()
	sent := r.pending
	r.wanted, r.pending = role, true
	r.mu.Unlock()
	if !sent {
		e.sendToLog(l, message{role: l})
	}
}

// SetConfig is Configure without waiting for the shard. Appends submitted afterwards see this configuration or a later one.
func (e *Engine) SetConfig(l *Log, config LogConfig) {
	r := &l.replication
	r.mu.Lock()
	sent := r.config != nil
	r.config = &config
	r.mu.Unlock()
	if !sent {
		e.sendToLog(l, message{role: l})
	}
}

// sendToLog sends m to the shard of l and reports whether that shard is running.
func (e *Engine) sendToLog(l *Log, m message) bool {
	defer e.pinRoutes(l.home.Load()).RUnlock()
	return e.shards[l.home.Load()].inbox.send(m)
}

// takeRole puts the latest configuration and role into effect.
func (l *Log) takeRole() {
	r := &l.replication
	r.mu.Lock()
	role, pending, config := r.wanted, r.pending, r.config
	r.pending, r.config = false, nil
	r.mu.Unlock()
	if config != nil && !l.closed() {
		l.configure(*config)
	}
	if !pending || l.closed() || role.Epoch < r.role.Epoch {
		return
	}
	if role.Kind != RoleFollower && role.Epoch < l.lastEpoch() {
		l.fail(fmt.Errorf("cannot lead under epoch %d: the log has batches of epoch %d", role.Epoch, l.lastEpoch()))
		return
	}
	replaced := role.Cursor != r.role.Cursor
	if role.Epoch != r.role.Epoch {
		r.awaitedEnd = 0
	}
	r.epochUnconfirmed = r.epochUnconfirmed && role.Kind == RoleFollower && !role.Matched
	r.role, l.epochLead = role, role.Epoch
	l.step(Event{Kind: EventRole, Role: &r.role})
	if replaced {
		l.retryWaiting() // appends of the previous role must not wait for the disk to be rejected
	}
	l.restate()
}

// restate schedules an update of State.
func (l *Log) restate() {
	if l.replication.enabled {
		l.shard.restated.push(l)
	}
}

// publishStates updates State for all logs that changed.
func (s *shard) publishStates() {
	for s.restated.count > 0 {
		s.restated.pop().publishState()
	}
}

func (l *Log) publishState() {
	r := &l.replication
	r.leaderOnlyEnd = min(r.leaderOnlyEnd, l.next.offset) // after a truncation
	state := LogState{
		Frontiers: l.frontiers(), Role: r.role, Epochs: r.state.Epochs, Stored: l.durable, TailStart: l.tail.startOffset(l),
		Cleaned: l.cleaning.cleaned, Err: l.usable(), Damage: r.readErrors.persistent, NoSpace: r.noSpace, LeaderOnlyEnd: r.leaderOnlyEnd,
		AwaitedEnd: r.awaitedEnd, EpochUnconfirmed: r.epochUnconfirmed, Light: l.light(0),
	}
	if l.config.relaxed() {
		state.Stored = l.written
	}
	if len(l.corruptRanges) > 0 {
		state.Damage = l.corruptRanges[0].err
		for _, r := range l.Quarantined() {
			state.Unreadable += r.To - r.From
		}
	}
	for _, d := range l.memory.corruptRanges {
		if from := max(d.From, l.start); from < d.To && l.corruptRangeAt(from) == nil {
			state.Unreadable += d.To - from
		}
	}
	if !slices.Equal(state.Epochs, l.epochs) {
		state.Epochs = slices.Clone(l.epochs)
	}
	l.releaseStored(state.Stored)
	r.mu.Lock()
	changed, quiet := r.changed, r.role.Kind == RoleSole && r.role == r.state.Role
	r.state = state
	r.mu.Unlock()
	if changed != nil && !quiet {
		changed()
	}
}

// unstoredBatch is a batch of a replicated log that counts in shard.unanswered. It stops counting when it is stored
// locally, because waiting for followers is not disk load.
type unstoredBatch struct{ end, bytes int64 }

func (l *Log) releaseStored(stored int64) {
	q := &l.replication.unstored
	for q.count > 0 && (q.front().end <= stored || l.usable() != nil) {
		l.shard.unanswered -= q.pop().bytes
	}
}

// readErrorsMax is how many disk reads must fail in a row for the log to count as damaged.
const readErrorsMax = 3

// readErrors tells a persistent read error from a transient one.
type readErrors struct {
	offset     int64 // of the last read that failed
	count      int
	persistent error
}

// noteRead takes the result of a disk read at offset. Only success at the offset that failed clears the count.
func (l *Log) noteRead(offset int64, err error) {
	switch e := &l.replication.readErrors; {
	case err == nil && offset == e.offset:
		e.count = 0
	case err != nil && !isClosed(err):
		if e.offset, e.count = offset, e.count+1; e.count == readErrorsMax {
			e.persistent = fmt.Errorf("%w: offset %d of %s: %w", ErrUnreadable, offset, l.label, err)
			l.restate()
		}
	}
}
