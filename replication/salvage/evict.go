package salvage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
)

const (
	// entriesMax bounds the number of entries, and that of evictions.
	entriesMax = 20_000
	// abandonWait bounds how long Reclaim waits for unfinished entries to release their space.
	abandonWait = 5 * time.Second
	// releaseWait is how long a disk stays reclaimable after its last entry: another shard may not see the space yet.
	releaseWait = 5 * time.Second
)

// evictable returns the entries on online disks in the order of eviction: replayed ones, interrupted writes, unreplicated ones,
// which were never committed, accepted ones, then the others, each oldest first.
func (s *Store) evictable() []*header {
	var replayed, interrupted, unreplicated, accepted, others []*header
	disks := s.options.Disks()
	for _, h := range s.list() {
		switch {
		case h.evicted() || disks[h.disk].Offline:
		case h.dispensable():
			replayed = append(replayed, h)
		case h.Reason == ReasonInterrupted:
			interrupted = append(interrupted, h)
		case h.Reason == ReasonUnreplicated:
			unreplicated = append(unreplicated, h)
		case h.Accepted:
			accepted = append(accepted, h)
		default:
			others = append(others, h)
		}
	}
	return slices.Concat(replayed, interrupted, unreplicated, accepted, others)
}

// evict removes the records of an entry and keeps its header. The rename records the eviction, and works on a full disk.
func (s *Store) evict(id string, cause Cause) error {
	return s.change(id, func(h *header) error {
		if h.evicted() {
			return nil
		}
		if h.dispensable() {
			s.options.Logger.Info("replayed salvage evicted", "id", h.ID, "topic", h.Topic, "partition", h.Partition, "cause", cause)
			s.evicted.Add(1)
			return s.remove(h)
		}
		from := h.Directory
		h.Cause, h.EvictedMillis, h.AgedFrom, h.Index, h.Uncommitted = cause, s.options.Now(), 0, nil, nil
		if agreed, ok := s.options.AgreedTime(); ok {
			h.EvictedMillis, h.AgedFrom = agreed, agreed
		}
		h.Directory = filepath.Join(filepath.Dir(from), h.directoryName())
		if err := os.Rename(from, h.Directory); err != nil {
			return fmt.Errorf("salvage: evict entry %s: %w", id, err)
		}
		s.put(h)
		s.reportEviction(h)
		return errors.Join(datadir.Sync(filepath.Dir(from)), removeBatches(h.Directory), h.write(h.Directory))
	})
}

func (s *Store) reportEviction(h *header) {
	s.evicted.Add(1)
	if h.Reason == ReasonInterrupted {
		s.options.Logger.Info("salvage of an interrupted write evicted", "id", h.ID, "topic", h.Topic, "partition", h.Partition, "cause", h.Cause)
		return
	}
	s.options.Logger.Warn("salvage evicted: its records are deleted", "id", h.ID, "topic", h.Topic, "partition", h.Partition, "from", h.From, "to", h.To-1,
		"records", h.Records, "bytes", h.Bytes, "cause", h.Cause, "accepted", h.Accepted)
}

func (s *Store) evictBySize() {
	// An oversized entry would displace all others, and then itself before anybody has seen it.
	entries := slices.DeleteFunc(s.evictable(), func(h *header) bool { return h.Oversized && !h.dispensable() })
	excess := -s.options.Limits().Bytes
	for _, h := range entries {
		excess += h.Bytes
	}
	work := chores{}
	for ; len(entries) > 0 && (excess > 0 || len(entries) > entriesMax); entries = entries[1:] {
		h := entries[0]
		work.add(h.disk, func() { s.logFailure(s.evict(h.ID, CauseSize)) })
		excess -= h.Bytes
	}
	work.run(s.evicting)
}

// Expire applies the limits. Without an agreed time nothing ages.
func (s *Store) Expire() {
	s.evictBySize()
	now, agreed := s.options.AgreedTime()
	limits, evictions, work := s.options.Limits(), 0, chores{}
	for _, h := range slices.Backward(s.list()) {
		if h.evicted() {
			evictions++
		}
		old := agreed && h.AgedFrom != 0 && now-h.AgedFrom > limits.AgeMillis
		switch {
		case h.evicted() && evictions > entriesMax && h.unresolved():
			work.add(h.disk, func() { s.logFailure(s.change(h.ID, func(h *header) error { return s.removeAs(h, false) })) })
		case h.evicted() && (evictions > entriesMax || old && !h.unresolved() && now-h.AgedFrom > evictionMillisMin):
			work.add(h.disk, func() { s.logFailure(s.Drop(h.ID)) })
		case old && !h.evicted():
			work.add(h.disk, func() { s.logFailure(s.evict(h.ID, CauseAge)) })
		case agreed && h.AgedFrom == 0:
			work.add(h.disk, func() {
				s.logFailure(s.change(h.ID, func(h *header) error {
					h.AgedFrom = now
					return s.save(h)
				}))
			})
		}
	}
	work.run(s.evicting)
}

// evictionMillisMin is how long an eviction stays listed even if entries expire sooner. That of an unresolved entry
// stays until it is dropped.
const evictionMillisMin = 7 * 24 * 60 * 60 * 1000

// DropTopics drops the entries and evictions of the topics that deleted accepts.
func (s *Store) DropTopics(deleted func(meta.TopicID) bool) {
	work := chores{}
	for _, h := range s.list() {
		if !deleted(h.TopicID) {
			continue
		}
		work.add(h.disk, func() {
			err := s.Drop(h.ID)
			if s.logFailure(err); err == nil {
				s.options.Logger.Info("salvage of a deleted topic dropped", "id", h.ID, "topic", h.Topic, "partition", h.Partition)
			}
		})
	}
	work.run(s.evicting)
}

// DropLog drops the entries and evictions that came from a log of a deleted topic, and from its other logs if topic is
// not zero. Those on an offline disk stay.
func (s *Store) DropLog(log meta.LogID, topic meta.TopicID) error {
	for _, h := range s.list() {
		if h.Log != log && (topic == meta.TopicID{} || h.TopicID != topic) {
			continue
		}
		if err := s.dropUnlessHung(h); err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrUnavailable) {
			return err
		}
	}
	return nil
}

var errDiskHangs = errors.New("salvage: cannot drop an entry: its disk is not responding")

// dropUnlessHung waits for Drop at most choreWait, and not at all while an earlier drop on the disk is overdue.
func (s *Store) dropUnlessHung(h *header) error {
	if _, err := s.find(h.ID); err != nil {
		return err
	}
	d, done := s.disks[h.disk], make(chan error, 1)
	if d.overdue.Load() > 0 {
		return errDiskHangs
	}
	go func() { done <- s.Drop(h.ID) }()
	select {
	case err := <-done:
		return err
	case <-time.After(choreWait):
	}
	d.overdue.Add(1)
	go func() {
		<-done
		d.overdue.Add(-1)
	}()
	return errDiskHangs
}

// Reclaimable reports, without blocking, whether Reclaim may help a disk.
func (s *Store) Reclaimable(disk int) bool {
	d := s.disks[disk]
	if d.holders.Load() > 0 {
		return true
	}
	at := d.releasedAt.Load()
	return at != nil && time.Since(*at) < releaseWait
}

// Reclaim frees space on a disk until short, which returns the bytes that are missing, is satisfied. It first abandons
// the entries that are being written, because their records are still in their logs.
func (s *Store) Reclaim(disk int, short func() int64) {
	s.disks[disk].reclaiming.Lock()
	defer s.disks[disk].reclaiming.Unlock()
	if short() <= 0 {
		return
	}
	s.mu.Lock()
	unfinished := slices.Clone(s.disks[disk].staging)
	s.mu.Unlock()
	for _, w := range unfinished {
		if !w.sharing.Load() {
			w.cancel(errDiskFull)
		}
	}
	deadline := time.Now().Add(abandonWait)
	for _, w := range unfinished {
		select {
		case <-w.done:
		case <-time.After(time.Until(deadline)):
		}
	}
	// Some file systems show freed space only later, so an entry counts with its size.
	missing := short()
	for _, h := range s.evictable() {
		if h.disk != disk {
			continue
		}
		if missing <= 0 || short() <= 0 {
			return
		}
		s.logFailure(s.evict(h.ID, CauseSpace))
		missing -= h.Bytes
	}
}

// logFailure logs the failure of background work, which is repeated later.
func (s *Store) logFailure(err error) {
	if err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrUnavailable) {
		s.failures.Warn("cannot update salvage; retrying", "error", err)
	}
}
