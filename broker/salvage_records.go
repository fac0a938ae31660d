package broker

import (
	"context"
	"iter"
	"maps"
	"time"

	"ringlog/engine"
	"ringlog/internal/salvage"
	"ringlog/meta"
)

// salvageRecordTimeout bounds one update of the metadata's salvage records.
const salvageRecordTimeout = 3 * time.Second

func (s *salvager) inventory(image *meta.Image) salvage.Inventory {
	v := s.store.Inventory()
	disks, orphans := s.disks(), s.orphans(image)
	s.noteSeen(disks, maps.Keys(orphans))
	v.Unlisted, v.Seen = make(map[string]bool), make(map[string]bool)
	for _, r := range image.SalvageRecords() {
		if r.Broker == v.Broker && r.Topic == (meta.TopicID{}) {
			_, v.Seen[r.ID] = s.seen.Load(r.ID)
		}
	}
	for orphan := range orphans {
		id := meta.LogID(orphan)
		_, leaving := s.leaving.Load(id)
		v.Unlisted[id.String()] = !leaving && (s.isLeftOver == nil || !s.isLeftOver(id))
	}
	return v
}

// release takes unlisted logs out of the metadata before their deletion, so that a crash does not leave them missing.
func (s *salvager) release(logs ...meta.LogID) (done func()) {
	for _, id := range logs {
		s.leaving.Store(id, true)
	}
	s.record()
	return func() {
		for _, id := range logs {
			s.leaving.Delete(id)
		}
	}
}

// noteSeen skips offline disks, whose logs the engine only remembers. Read disks before logs.
func (s *salvager) noteSeen(disks []engine.DiskStatus, logs iter.Seq[engine.LogID]) {
	for id := range logs {
		if disk := s.diskOf(id); disks[disk].Err == nil {
			s.seen.Store(meta.LogID(id).String(), disk)
		}
	}
}

// forgetSeen is for a disk that is about to come online, and may be a replacement.
func (s *salvager) forgetSeen(disk int) {
	for id := range s.seen.Range {
		s.seen.CompareAndDelete(id, disk)
	}
}

// keepRecorded tells the metadata what awaits an operator's decision on this broker, until the broker closes.
func (s *salvager) keepRecorded() {
	for {
		s.record()
		select {
		case <-s.closing.Done():
			return
		case <-s.store.Changed():
		case <-time.After(salvageInterval):
		}
	}
}

// record brings the metadata up to date, and stops at the first failure.
func (s *salvager) record() {
	select {
	case s.recording <- struct{}{}:
		defer func() { <-s.recording }()
	case <-time.After(salvageRecordTimeout):
		return
	}
	for image := s.Image(); image.Finalized(meta.FeatureSalvage); image = s.Image() {
		command, needed := s.inventory(image).Update(image)
		if !needed {
			return
		}
		if err := s.propose(command); err != nil {
			if s.closing.Err() == nil {
				s.limitedLogger.Warn("cannot record salvage in the metadata; retrying", "error", err)
			}
			return
		}
	}
}

func (s *salvager) propose(command meta.RecordSalvage) error {
	ctx, cancel := context.WithTimeout(s.closing, salvageRecordTimeout)
	defer cancel()
	_, err := s.proposeChange(ctx, command)
	return err
}

func (s *salvager) missing(image *meta.Image) []meta.SalvageRecord {
	if len(image.SalvageRecords()) == 0 {
		return nil
	}
	return s.inventory(image).Missing(image)
}

// drop acknowledges a missing entry, or else deletes a stored one.
func (s *salvager) drop(id string) error {
	for _, r := range s.missing(s.Image()) {
		if salvage.ListedID(r) == id {
			return s.propose(meta.RecordSalvage{Remove: []meta.SalvageKey{r.SalvageKey}})
		}
	}
	defer s.record() // or else a restart would report the entry as missing
	return s.store.Drop(id)
}
