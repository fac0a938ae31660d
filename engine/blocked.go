package engine

import (
	"cmp"
	"slices"
	"time"
)

// A hung disk can block a shard's thread inside Disk.Wait: ext4, for example, updates a file's time during io_uring_enter
// and waits for its journal there. The shard's timers then stop, and its appends hold request memory that the other disks
// need. So the watchdog may use a shard's state during a Wait, under the lock that a caller takes for a visit. It only logs
// the stall and rejects appends, in their order. It starts no job and no I/O, which need the shard's own thread.
//
// A connection's responses are ordered, so one append without a response also stops that client's other partitions. When
// a leadership ends or the disk goes offline, the watchdog therefore also fails the appends that the shard has accepted.
// Their batches were copied to the tail, which stays untouched.

// shedInterval is how long an append for a blocked shard holds its request memory, once such appends are rejected.
const shedInterval = 20 * time.Millisecond

// waitForDisk calls Disk.Wait and leaves the finished operations in s.finished.
func (s *shard) waitForDisk(timeout time.Duration) (err error) {
	s.setWaiting(true)
	defer s.setWaiting(false)
	s.finished, err = s.disk.Wait(s.finished[:0], timeout)
	return err
}

func (s *shard) setWaiting(waiting bool) {
	s.hosting.mu.Lock()
	defer s.hosting.mu.Unlock()
	s.hosting.mu.waiting = waiting
}

// ifBlocked runs f for each shard of a stalled disk that has been in one Wait for watchdogSlack.
func (v *volume) ifBlocked(now time.Duration, f func(*shard)) {
	for _, s := range v.shards {
		if !s.hosting.mu.TryLock() {
			continue
		}
		if s.hosting.mu.waiting && now-s.now >= watchdogSlack {
			f(s)
			s.inbox.interrupt() // it may only be asleep
		}
		s.hosting.mu.Unlock()
	}
}

// shedBlocked rejects the appends that wait for a blocked shard, if its disk is one of these or it has missed a change
// of leadership.
func (e *Engine) shedBlocked(disks DiskSet) {
	now := e.options.Monotonic()
	for i, v := range e.volumes {
		if v.unresponsive(now) < SlowAfter {
			continue
		}
		v.ifBlocked(now, func(s *shard) {
			if s.failAccepted() || disks.Has(i) {
				s.shedAppends()
			}
		})
	}
}

// failAccepted fails the accepted appends that a queued message would fail, and reports whether there is such a message.
// Only the replicas learn of it here. The shard handles the message when it runs again.
func (s *shard) failAccepted() (found bool) {
	offline := s.volume.life.Load().err()
	for l := range s.logs.all {
		switch {
		case l.usable() != nil:
			continue
		case offline != nil:
			l.step(Event{Kind: EventFailed, Err: offline})
		case l.missedLeaderChange():
			// The wanted role could raise the high watermark, and the readers that this wakes could start I/O.
			l.step(Event{Kind: EventRole, Role: &Role{Kind: RoleFollower, Epoch: l.replication.role.Epoch, Limit: l.highWatermark}})
		default:
			continue
		}
		found = true
	}
	return found
}

// missedLeaderChange reports whether takeRole will begin another leader epoch or end this broker's leadership.
func (l *Log) missedLeaderChange() bool {
	r := &l.replication
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.pending || r.wanted.Epoch < r.role.Epoch {
		return false
	}
	stopsLeading := r.role.Kind != RoleFollower && (r.wanted.Kind == RoleFollower || r.wanted.Isolated)
	return stopsLeading || r.wanted.Epoch > r.role.Epoch
}

// shedAppends leaves all other messages for the shard.
func (s *shard) shedAppends() {
	s.device.blocked = true
	for l := range s.logs.all {
		l.retryWaiting()
	}
	s.taken = append(s.taken, s.inbox.take(nil)...)
	kept := keptLogs{}
	left := slices.DeleteFunc(s.taken[s.takenAt:], func(m message) bool {
		if move := cmp.Or(m.moving, m.moved); move != nil {
			kept[move.log.id] = true
		}
		if m.group == nil || kept.keep(m.group, s.number) {
			return false
		}
		s.takeGroup(m.group)
		return true
	})
	s.taken = s.taken[:s.takenAt+len(left)]
	s.device.blocked = false
	s.relayElsewhere()
}

// keptLogs are the logs whose appends stay queued: another shard may still own them, or an earlier append stays.
// This also keeps a Series in order, since it has only one log.
type keptLogs map[LogID]bool

// keep reports whether the shard's part of the group touches a kept log. If so, all logs of that part are kept.
func (k keptLogs) keep(group *AppendGroup, shard int) bool {
	var ids []LogID
	for i := range group.Appends {
		if a := &group.Appends[i]; int(a.shard) == shard {
			ids = append(ids, a.Log.id)
		}
	}
	if !slices.ContainsFunc(ids, func(id LogID) bool { return k[id] }) {
		return false
	}
	for _, id := range ids {
		k[id] = true
	}
	return true
}
