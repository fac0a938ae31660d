package salvage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"ringlog/engine"
	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/record"
)

// Request asks to set aside the records of a log from an offset on.
type Request struct {
	Topic     string
	TopicID   meta.TopicID
	Partition int32
	Log       meta.LogID
	From      int64
	Reason    Reason
	// Accepted says that the operator accepted the loss. Records that find no room are then recorded as evicted,
	// unless they are all that a Final log has, or only presumed expired, uncommitted or superseded.
	Accepted bool
	// Final says that the whole log is deleted next, so that the entry can share its files and needs no room.
	Final bool
	// CanWait says that the log can keep the records. They then get errNoRoom instead of causing an eviction.
	CanWait bool
}

// Add durably stores the records of source on the disk with that index. Only if it succeeds may the log lose them.
// It returns the id of the entry, or "" if there are no records or an earlier attempt has stored them.
func (s *Store) Add(ctx context.Context, disk int, request Request, source *Source) (id string, err error) {
	from := max(request.From, source.start)
	h := &header{disk: disk}
	h.Entry = Entry{
		Broker: s.options.Broker, Topic: request.Topic, TopicID: request.TopicID, Partition: request.Partition, Log: request.Log,
		From: from, Millis: s.options.Now(), Reason: request.Reason, Accepted: request.Accepted,
	}
	if agreed, ok := s.options.AgreedTime(); ok {
		h.Millis, h.AgedFrom = agreed, agreed
	}
	publish := func(w *staging, summary *summary) (err error) {
		h.ID = summary.finish(source.end)
		if request.Reason == ReasonTransaction && len(h.Gaps) > 0 {
			return fmt.Errorf("%w: offset %d is unreadable", engine.ErrCorrupt, h.Gaps[0].From)
		}
		if request.CanWait {
			release, err := s.claimRoom(h)
			if err != nil {
				return err
			}
			defer release()
		}
		id, err = s.publish(h, w.directory)
		return err
	}
	summarize := func(ctx context.Context, w *staging) error {
		summary := newSummary(h)
		if err := summary.addFiles(ctx, w.directory); err != nil {
			return err
		}
		h.Oversized = w.sharing.Load() && h.Bytes > s.options.Limits().Bytes
		return publish(w, summary)
	}
	err = s.stage(ctx, disk, func(ctx context.Context, w *staging) error {
		if err := w.copy(ctx, source, from, request.Final); err != nil {
			return err
		}
		return summarize(ctx, w)
	})
	// Whoever elects an empty log accepts a loss of unknown size, so a whole log is kept until they have seen it.
	whole := request.Final && from == source.start
	presumed := request.Reason == ReasonRetention || request.Reason == ReasonUncommitted || request.Reason == ReasonSuperseded
	if request.Accepted && !whole && !presumed && !request.CanWait && errors.Is(err, errNoRoom) {
		if h.Cause, h.EvictedMillis = CauseSpace, h.Millis; errors.Is(err, errTooLarge) {
			h.Cause = CauseSize
		}
		err = s.stage(ctx, disk, func(_ context.Context, w *staging) error {
			summary := newSummary(h)
			err := source.each(ctx, from, source.limit, func(batch record.Batch) error {
				summary.add(batch)
				h.Bytes += int64(len(batch))
				return nil
			})
			if err != nil {
				return err
			}
			return publish(w, summary)
		})
	} else if request.Final && errors.Is(err, errNoRoom) {
		// The log would keep its space for ever. As an entry it can be read, ages, and gives way to writes.
		err = s.stage(ctx, disk, func(ctx context.Context, w *staging) error {
			if err := w.share(ctx, source, from); err != nil {
				return err
			}
			return summarize(ctx, w)
		})
	}
	if err != nil {
		return "", fmt.Errorf("cannot set aside %s-%d from offset %d: %w", request.Topic, request.Partition, from, err)
	}
	if id != "" {
		s.finishAdd(h)
	}
	return id, nil
}

// publish makes a staged entry durable and lists it, unless it is empty or a duplicate.
func (s *Store) publish(h *header, staged string) (id string, err error) {
	d := s.disks[h.disk]
	if h.From == h.To {
		return "", nil
	}
	d.publishing.Lock()
	defer d.publishing.Unlock()
	for _, other := range s.list() {
		if other.ID != h.ID && !other.contains(h) {
			continue
		}
		_, err := s.find(other.ID)
		if err == nil && other.ID == h.ID && !other.evicted() && other.weakerThan(h) && other.intact() {
			return "", s.strengthen(h)
		}
		if err == nil && (other.evicted() && h.evicted() || !other.evicted() && !other.weakerThan(h) && other.intact()) && s.pin(other.ID) {
			// A process that was killed may have renamed it without an fsync.
			return "", datadir.Sync(filepath.Dir(other.Directory))
		}
		if err == nil && other.ID == h.ID {
			h.pinned = true
			if err := s.Drop(other.ID); err != nil && !errors.Is(err, ErrNotFound) {
				return "", err
			}
		}
	}
	s.mu.Lock()
	s.sequence++
	h.Sequence = s.sequence
	s.mu.Unlock()
	if h.Directory = filepath.Join(d.directory, h.directoryName()); h.evicted() {
		h.Index, h.Uncommitted = nil, nil
	}
	if err := h.write(staged); err != nil {
		return "", err
	}
	if err := discard(h.Directory); err != nil { // left by an attempt whose fsync failed
		return "", err
	}
	if err := renameDurably(staged, h.Directory); err != nil {
		return "", err
	}
	s.put(h)
	return h.ID, nil
}

// contains reports whether h has all the records of other. That happens when a truncation is interrupted, and repeated
// at another offset for a new leader.
func (h *header) contains(other *header) bool {
	return h.Log == other.Log && h.To == other.To && h.LastEpoch == other.LastEpoch && h.LastCRC == other.LastCRC &&
		h.From <= other.From && len(h.Gaps) == 0 && !h.evicted() && h.Reason != ReasonTransaction
}

// weakerThan reports whether h cannot replace other although it has its records: an accepted entry fails no status,
// an unreplicated one is also evicted earlier, and an interrupted write does not even warn.
func (h *header) weakerThan(other *header) bool {
	weaker := h.Accepted && !other.Accepted || h.Reason == ReasonUnreplicated && other.Reason != ReasonUnreplicated || h.Reason == ReasonInterrupted
	return weaker && other.Reason != ReasonInterrupted && !h.dispensable() && !other.evicted()
}

// strengthen gives the stored entry with the id of h the reason of h. It keeps its records and the progress of a replay.
func (s *Store) strengthen(h *header) error {
	return s.change(h.ID, func(stored *header) error {
		if stored.evicted() {
			return fmt.Errorf("entry %s was evicted meanwhile", h.ID) // the next attempt replaces it
		}
		stored.Reason, stored.Accepted, stored.pinned = h.Reason, h.Accepted, true
		return errors.Join(s.save(stored), datadir.Sync(filepath.Dir(stored.Directory)))
	})
}

// finishAdd reports a new entry, and drops the entries that it contains.
func (s *Store) finishAdd(h *header) {
	if h.evicted() {
		s.reportEviction(h)
		return
	}
	if h.Reason == ReasonInterrupted {
		s.options.Logger.Info("records of an interrupted write kept as salvage", "id", h.ID, "topic", h.Topic, "partition", h.Partition, "from", h.From, "to", h.To-1)
	} else {
		s.options.Logger.Warn("records set aside as salvage", "id", h.ID, "topic", h.Topic, "partition", h.Partition, "from", h.From, "to", h.To-1,
			"records", h.Records, "bytes", h.Bytes, "reason", h.Reason, "accepted", h.Accepted, "remedy", "run ringlog salvage list")
	}
	for _, other := range s.list() {
		if other.ID != h.ID && !other.evicted() && h.contains(other) && !h.weakerThan(other) && s.pin(h.ID) {
			s.logFailure(s.Drop(other.ID))
		}
	}
	s.evictBySize()
}

// pin keeps Withdraw from dropping an entry that another Add relies on. It reports whether the entry still exists.
func (s *Store) pin(id string) bool {
	return s.change(id, func(h *header) error {
		h.pinned = true
		s.put(h)
		return nil
	}) == nil
}

// Withdraw drops an entry that Add has returned, because its log keeps the records after all.
func (s *Store) Withdraw(id string) {
	s.logFailure(s.change(id, func(h *header) error {
		if h.pinned {
			return nil
		}
		s.options.Logger.Info("salvage withdrawn: the leader changed and the log keeps its records", "id", id, "topic", h.Topic, "partition", h.Partition)
		return s.remove(h)
	}))
}
