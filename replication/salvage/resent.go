package salvage

// A producer sends a batch again if its leader fails before it responds. The former leader sets its own copy aside,
// before or after the new one arrives. ResendSearch follows the local replica from the offset at which it was truncated,
// and marks an entry as replayed once all its batches are committed there. It deletes nothing. Its progress is only in
// memory, so a restart repeats the search.

import (
	"context"
	"crypto/sha256"
	"errors"

	"ringlog/record"
)

const (
	// resendBatchesMax bounds the batches that all searches wait for together.
	resendBatchesMax = 1 << 17
	// resendScanBytes bounds what is read of an entry, and of the log for that entry.
	resendScanBytes = 256 << 20
	resendPageBytes = 1 << 20
)

// ResendSearch finds the entries that producers have sent again. It is for one goroutine.
type ResendSearch struct {
	Store *Store
	// Replica returns this broker's log of an entry's partition, or nil.
	Replica func(Entry) *OpenLog

	searches map[string]*resends // by entry; nil if it keeps its warning
}

// resends is the search for one entry.
type resends struct {
	missing     map[sequenceRange]original
	next, bytes int64
}

type sequenceRange struct {
	producer       int64
	epoch          int16
	first, records int32
}

type original struct {
	// leaderEpoch tells a new copy from the original, which stays in the log until the entry is durable.
	leaderEpoch int32
	// digest covers the records, because a producer can give a batch up and use its sequence again.
	digest [sha256.Size]byte
}

func sequenceRangeOf(b record.Batch) sequenceRange {
	return sequenceRange{b.ProducerID(), b.ProducerEpoch(), b.BaseSequence(), b.RecordCount()}
}

// mayBeResent reports whether the entry causes a warning for what may be writes in flight.
func (h *header) mayBeResent() bool {
	inFlight := h.Reason == ReasonUncommitted || h.Reason == ReasonUnreplicated
	return inFlight && !h.evicted() && !h.dispensable() && h.Records > 0 && h.Bytes <= resendScanBytes
}

// Advance searches what was committed since the last call. The next call repeats whatever fails.
func (r *ResendSearch) Advance(ctx context.Context) {
	previous, room := r.searches, resendBatchesMax
	for _, search := range previous {
		if search != nil {
			room -= len(search.missing)
		}
	}
	r.searches = make(map[string]*resends)
	for _, h := range r.Store.list() {
		if !h.mayBeResent() || ctx.Err() != nil {
			continue
		}
		log := r.Replica(h.Entry)
		if log == nil {
			continue
		}
		search, begun := previous[h.ID]
		if !begun {
			var err error
			if search, err = r.begin(h.Entry, room); err != nil {
				continue
			}
		}
		if search != nil {
			search = r.follow(ctx, h.ID, search, log)
		}
		if r.searches[h.ID] = search; !begun && search != nil {
			room -= len(search.missing)
		}
	}
}

// begin returns nil if the entry has more than room batches, or any that cannot be recognized.
func (r *ResendSearch) begin(e Entry, room int) (*resends, error) {
	search := &resends{missing: make(map[sequenceRange]original), next: e.From}
	for page := (Page{Next: e.From}); !page.End; {
		var err error
		if page, err = r.Store.Read(e.ID, page.Next, resendPageBytes); err != nil || len(page.Gaps) > 0 {
			return nil, err
		}
		for _, b := range page.Batches {
			key := sequenceRangeOf(b.Data)
			_, ambiguous := search.missing[key]
			sequenced := b.Data.HasProducerID() && key.first >= 0
			losesCommit := b.Data.Transactional() && b.Outcome == Committed // the new copy may be aborted
			if !sequenced || ambiguous || losesCommit || len(search.missing) >= room {
				return nil, nil
			}
			search.missing[key] = original{b.Data.LeaderEpoch(), sha256.Sum256(b.Data.Payload())}
		}
	}
	return search, nil
}

// follow reads the log up to its high watermark. It returns nil once the search has reached its limit.
func (r *ResendSearch) follow(ctx context.Context, id string, s *resends, log *OpenLog) *resends {
	visit := func(b record.Batch) error {
		if b.LastOffset() >= log.State.HighWatermark {
			return errStop
		}
		key := sequenceRangeOf(b)
		if o, ok := s.missing[key]; ok && b.LeaderEpoch() != o.leaderEpoch && sha256.Sum256(b.Payload()) == o.digest {
			delete(s.missing, key)
		}
		s.next, s.bytes = b.LastOffset()+1, s.bytes+int64(len(b))
		return nil
	}
	for s.next = max(s.next, log.State.Start); len(s.missing) > 0; {
		from := s.next
		if s.bytes > resendScanBytes {
			return nil
		}
		if from >= log.State.HighWatermark {
			return s
		}
		if err := log.Read(ctx, from, visit); err != nil && !errors.Is(err, errStop) || s.next <= from {
			return s
		}
	}
	r.Store.logFailure(r.Store.MarkReplayed(id, true))
	return s
}
