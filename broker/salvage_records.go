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
	cluster := s.broker.options.Cluster
	if cluster == nil {
		return v
	}
	disks, orphans := s.broker.disks(), s.broker.orphans(image)
	s.noteSeen(disks, maps.Keys(orphans))
	v.Unlisted, v.Seen = make(map[string]int), make(map[string]bool)
	for _, r := range image.SalvageRecords() {
		if r.Broker == v.Broker && r.Topic == (meta.TopicID{}) {
			_, v.Seen[r.ID] = s.seen.Load(r.ID)
		}
	}
	for orphan := range orphans {
		id := meta.LogID(orphan)
		_, recorded := v.Seen[id.String()] // it stays so during a comparison, in case the disk leaves again
		if _, comparing := s.comparing.Load(id); comparing && !recorded || cluster.IsLeftOver != nil && cluster.IsLeftOver(id) {
			v.Other = append(v.Other, id.String())
		} else {
			v.Unlisted[id.String()] = s.broker.diskOf(orphan)
		}
	}
	return v
}

// noteSeen skips offline disks, whose logs the engine only remembers. Read disks before logs.
func (s *salvager) noteSeen(disks []engine.DiskStatus, logs iter.Seq[engine.LogID]) {
	for id := range logs {
		if disk := s.broker.diskOf(id); disks[disk].Err == nil {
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
		case <-s.broker.closing.Done():
			return
		case <-s.store.Changed():
		case <-time.After(salvageInterval):
		}
	}
}

// record makes one attempt. Concurrent ones may undo each other until the next, which never hides a missing entry.
func (s *salvager) record() {
	b, image := s.broker, s.broker.Image()
	if !image.Finalized(meta.FeatureSalvage) {
		return
	}
	if command, needed := s.inventory(image).Update(image); needed {
		if err := s.propose(command); err != nil && b.closing.Err() == nil {
			b.limitedLogger.Warn("cannot record salvage in the metadata; retrying", "error", err)
		}
	}
}

func (s *salvager) propose(command meta.RecordSalvage) error {
	ctx, cancel := context.WithTimeout(s.broker.closing, salvageRecordTimeout)
	defer cancel()
	_, err := s.broker.proposeChange(ctx, command)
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
	for _, r := range s.missing(s.broker.Image()) {
		if salvage.ListedID(r) == id {
			return s.propose(meta.RecordSalvage{Remove: []meta.SalvageKey{r.SalvageKey}})
		}
	}
	defer s.record() // or else a restart would report the entry as missing
	return s.store.Drop(id)
}
