package broker

// Where Kafka would truncate or delete records that may exist nowhere else, Ringlog first copies them to the salvage
// store (package internal/salvage). That is called setting them aside. An operator can read, replay or drop an entry,
// and limits on size and age evict entries. The metadata lists what awaits a decision on each broker (keepRecorded), so
// that an entry that is lost with its disk is reported as missing.

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/base/fsinfo"
	"ringlog/internal/salvage"
	"ringlog/meta"
)

const (
	// salvageInterval is how often salvage is checked against its limits, deleted topics and cordoned disks.
	salvageInterval = time.Second
	// salvageReadBytes is the size of one read of a log that is being set aside.
	salvageReadBytes = 1 << 20
)

// salvager connects the salvage store to the engine, the metadata and replication.
type salvager struct {
	localNode
	isLeftOver     func(meta.LogID) bool // may be nil
	pruneDeletions func()

	store *salvage.Store
	// running counts the goroutines that replication has started.
	running sync.WaitGroup
	// recording is the lock of record. leaving has the meta.LogID of each unlisted log that is being deleted.
	recording chan struct{}
	leaving   sync.Map
	// seen has the disk of each log that was found unopened, by its id as text. Such a log leaves only on purpose.
	seen sync.Map
}

func (s *salvager) init(b *Broker) {
	s.localNode, s.recording = b.local, make(chan struct{}, 1)
	s.isLeftOver, s.pruneDeletions = b.options.IsLeftOver, b.deletions.prune
	s.noteSeen(b.node.Disks(), slices.Values(b.engine.Unknown()))
	s.store = salvage.NewStore(salvage.Options{
		Broker: b.options.NodeID, Disks: s.storeDisks, Now: b.Now, AgreedTime: b.ExpiryTime, Logger: b.log,
		Limits: func() salvage.Limits {
			d := b.Defaults()
			return salvage.Limits{
				Bytes: node.ConfigInteger(d, "ringlog.salvage.max.bytes"), AgeMillis: node.ConfigInteger(d, "ringlog.salvage.retention.ms"),
				KeepPresumed: !b.Image().Finalized(meta.FeatureSalvage),
			}
		},
	})
	if b.realEngine != nil {
		b.realEngine.SetReclaimer(s)
	}
}

func (s *salvager) storeDisks() (disks []salvage.Disk) {
	for _, d := range s.node.Disks() {
		disk := salvage.Disk{Directory: d.Directory, Offline: d.Err != nil, Cordoned: d.Cordoned}
		if s.realEngine != nil {
			disk.FreeBytesMin = s.realEngine.FreeBytesMin(d.Index)
		}
		disks = append(disks, disk)
	}
	return disks
}

// Reclaimable implements engine.Reclaimer.
func (s *salvager) Reclaimable(disk int) bool { return s.store.Reclaimable(disk) }

// Reclaim implements engine.Reclaimer.
func (s *salvager) Reclaim(disk int, freeBytes int64) {
	directory := s.node.Disks()[disk].Directory
	s.store.Reclaim(disk, func() int64 {
		info, err := fsinfo.Of(directory)
		if err != nil || info.TotalBytes == 0 {
			return freeBytes
		}
		return freeBytes - info.FreeBytes
	})
}

// run maintains the store until the broker closes. Moves and searches have their own goroutines, because they can take long.
func (s *salvager) run() {
	if s.realEngine != nil && len(s.node.Disks()) > 1 {
		s.background.Go(func() {
			for ; s.closing.Err() == nil; node.Sleep(s.closing, salvageInterval) {
				s.store.LeaveCordonedDisks(s.closing, s.realEngine.PickDisk)
			}
		})
	}
	s.background.Go(func() {
		search := salvage.ResendSearch{Store: s.store, Replica: s.replicaOf}
		for ; s.closing.Err() == nil; node.Sleep(s.closing, salvageInterval) {
			search.Advance(s.closing)
		}
	})
	for ; s.closing.Err() == nil; node.Sleep(s.closing, salvageInterval) {
		s.store.SettleTails(s.closing, s.judgeTail)
		s.store.DropTopics(s.topicDeleted)
		s.store.Expire()
		s.pruneDeletions()
	}
}

// replicaOf implements salvage.ResendSearch.Replica.
func (s *salvager) replicaOf(e salvage.Entry) *salvage.OpenLog {
	topic, err := s.Topic([]byte(e.Topic))
	log := topic.localLog(e.Partition)
	if err != nil || log == nil || topic.ID != e.TopicID {
		return nil
	}
	return s.openForSalvage(log)
}

// KeptFiles returns the paths of the files in which recovery has left batches to the operator. It does no I/O.
func (b *Broker) KeptFiles() []string { return b.salvage.store.KeptFiles() }

// judgeTail keeps the torn tail of a log that may have committed records without a second replica.
func (s *salvager) judgeTail(id meta.LogID) (r salvage.Request, _ salvage.TailVerdict) {
	image, self := s.Image(), s.nodeID
	for topic, p := range image.Partitions() {
		if log, _ := p.Log(self); log.ID != id {
			continue
		}
		switch r = (salvage.Request{Topic: topic.Name, TopicID: topic.ID, Partition: p.ID}); {
		case len(p.Replicas) == 1 || p.Leader == self && p.MinISR <= 1:
			return r, salvage.TailSetAside
		case p.Leader == meta.NoLeader:
			return r, salvage.TailUndecided
		default:
			return r, salvage.TailDiscard
		}
	}
	return r, salvage.TailUndecided // an unlisted log can be adopted
}

// topicDeleted reports whether the metadata proves that a topic was deleted after this broker's last write to it.
func (s *salvager) topicDeleted(id meta.TopicID) bool {
	image := s.Image()
	_, exists := image.TopicByID(id)
	return !exists && slices.Contains(image.DeletedTopics(), id) && !s.isForeignDeletion(meta.LogID(id))
}

// setAside implements replication.SetAside.
func (s *salvager) setAside(log *engine.Log, request salvage.Request, done func(undo func(), err error)) {
	s.running.Go(func() {
		disk, id := log.Disk(), ""
		source, err := salvage.NewSource(s.logDirectory(disk, log.ID().String()), s.openForSalvage(log))
		if err == nil {
			id, err = s.store.Add(s.closing, disk, request, source)
		}
		done(func() { s.running.Go(func() { s.store.Withdraw(id) }) }, err)
	})
}

// Salvage lists what this broker has set aside, evicted, or failed to set aside. It waits for no disk.
func (b *Broker) Salvage() salvage.Report {
	report, image := b.salvage.store.Report(), b.Image()
	report.AddMissing(b.options.NodeID, b.salvage.missing(image))
	report.Held = append(b.reconciler.remover.guard.listHeld(), b.deletions.listHeld()...)
	// A new topic of the same name must not show what is still to be dropped, or is on an offline disk.
	report.Entries = slices.DeleteFunc(report.Entries, func(e salvage.Entry) bool { return b.salvage.topicDeleted(e.TopicID) })
	report.Evictions = slices.DeleteFunc(report.Evictions, func(e salvage.Eviction) bool { return b.salvage.topicDeleted(e.TopicID) })
	name := func(e *salvage.Entry) {
		if topic, ok := image.TopicByID(e.TopicID); ok {
			e.Topic = topic.Name // a corrupt header has none
		}
	}
	for i := range report.Entries {
		name(&report.Entries[i])
	}
	for i := range report.Evictions {
		name(&report.Evictions[i].Entry)
	}
	return report
}

// ReadSalvage returns about bytesMax of an entry's batches from offset on, and at least one unless the entry ends.
func (b *Broker) ReadSalvage(id string, offset int64, bytesMax int) (salvage.Page, error) {
	return b.salvage.store.Read(id, offset, bytesMax)
}

// MarkSalvageReplayed durably notes that an entry's records were written to a topic again. If the caller
// confirms that, the entry is evicted first and without a report.
func (b *Broker) MarkSalvageReplayed(id string, confirm bool) error {
	return b.salvage.store.MarkReplayed(id, confirm)
}

// DropSalvage deletes an entry or acknowledges its eviction. Given the id of a salvage.Held log, it deletes that log.
func (b *Broker) DropSalvage(id string) error {
	held, err := b.reconciler.remover.guard.dropHeld(id)
	if !held && !b.deletions.dropHeld(id) {
		err = b.salvage.drop(id)
	}
	if err != nil {
		return err
	}
	b.log.Warn("salvage dropped on request", "id", id)
	return nil
}

// salvageRecordTimeout bounds one update of the metadata's salvage records.
const salvageRecordTimeout = 3 * time.Second

func (s *salvager) inventory(image *meta.Image) salvage.Inventory {
	v := s.store.Inventory()
	disks, orphans := s.node.Disks(), s.node.Orphans(image)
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
		if disk := s.node.DiskOf(id); disks[disk].Err == nil {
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
	_, err := s.node.ProposeChange(ctx, command)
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
