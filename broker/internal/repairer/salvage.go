package repairer

// Where Kafka would truncate or delete records that may exist nowhere else, Ringlog first copies them to the salvage
// store (package replication/salvage). That is called setting them aside. An operator can read, replay or drop an entry,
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
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

const (
	// salvageInterval is how often salvage is checked against its limits, deleted topics and cordoned disks.
	salvageInterval = time.Second
	// salvageReadBytes is the size of one read of a log that is being set aside.
	salvageReadBytes = 1 << 20
)

// Salvager connects the salvage store to the engine, the metadata and replication.
type Salvager struct {
	localNode
	deletions *DeletionReviews

	Store *salvage.Store
	// running counts the goroutines that replication has started.
	running sync.WaitGroup
	// recording is the lock of record. leaving has the meta.LogID of each unlisted log that is being deleted.
	recording chan struct{}
	leaving   sync.Map
	// seen has the disk of each log that was found unopened, by its id as text. Such a log leaves only on purpose.
	seen sync.Map
}

func (s *Salvager) init(n localNode, deletions *DeletionReviews) {
	s.localNode, s.deletions, s.recording = n, deletions, make(chan struct{}, 1)
	s.noteSeen(s.Disks(), slices.Values(s.Engine.Unknown()))
	s.Store = salvage.NewStore(salvage.Options{
		Broker: s.NodeID, Disks: s.storeDisks, Now: s.Now, AgreedTime: s.Clock, Logger: s.Logger,
		Limits: func() salvage.Limits {
			d := s.Defaults()
			return salvage.Limits{
				Bytes: node.ConfigInteger(d, "ringlog.salvage.max.bytes"), AgeMillis: node.ConfigInteger(d, "ringlog.salvage.retention.ms"),
			}
		},
	})
	if s.RealEngine != nil {
		s.RealEngine.SetReclaimer(s)
	}
}

func (s *Salvager) storeDisks() (disks []salvage.Disk) {
	for _, d := range s.Disks() {
		disk := salvage.Disk{Directory: d.Directory, Offline: d.Err != nil, Cordoned: d.Cordoned}
		if s.RealEngine != nil {
			disk.FreeBytesMin = s.RealEngine.FreeBytesMin(d.Index)
		}
		disks = append(disks, disk)
	}
	return disks
}

// Reclaimable implements engine.Reclaimer.
func (s *Salvager) Reclaimable(disk int) bool { return s.Store.Reclaimable(disk) }

// Reclaim implements engine.Reclaimer.
func (s *Salvager) Reclaim(disk int, freeBytes int64) {
	directory := s.Disks()[disk].Directory
	s.Store.Reclaim(disk, func() int64 {
		info, err := fsinfo.Of(directory)
		if err != nil || info.TotalBytes == 0 {
			return freeBytes
		}
		return freeBytes - info.FreeBytes
	})
}

// run maintains the store until the broker closes. Moves and searches have their own goroutines, because they can take long.
func (s *Salvager) run() {
	if s.RealEngine != nil && len(s.Disks()) > 1 {
		s.Background.Go(func() {
			for ; s.Closing.Err() == nil; pacing.Sleep(s.Closing, salvageInterval) {
				s.Store.LeaveCordonedDisks(s.Closing, s.RealEngine.PickDisk)
			}
		})
	}
	s.Background.Go(func() {
		search := salvage.ResendSearch{Store: s.Store, Replica: s.replicaOf}
		for ; s.Closing.Err() == nil; pacing.Sleep(s.Closing, salvageInterval) {
			search.Advance(s.Closing)
		}
	})
	for ; s.Closing.Err() == nil; pacing.Sleep(s.Closing, salvageInterval) {
		s.Store.SettleTails(s.Closing, s.judgeTail)
		s.Store.DropTopics(s.TopicDeleted)
		s.Store.Expire()
		s.deletions.prune()
	}
}

// replicaOf implements salvage.ResendSearch.Replica.
func (s *Salvager) replicaOf(e salvage.Entry) *salvage.OpenLog {
	topic, err := s.Topic([]byte(e.Topic))
	log := topic.LocalLog(e.Partition)
	if err != nil || log == nil || topic.ID != e.TopicID {
		return nil
	}
	return s.openForSalvage(log)
}

// judgeTail keeps the torn tail of a log that may have committed records without a second replica.
func (s *Salvager) judgeTail(id meta.LogID) (r salvage.Request, _ salvage.TailVerdict) {
	image, self := s.Image(), s.NodeID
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

// TopicDeleted reports whether the metadata proves that a topic was deleted after this broker's last write to it.
func (s *Salvager) TopicDeleted(id meta.TopicID) bool {
	image := s.Image()
	_, exists := image.TopicByID(id)
	return !exists && slices.Contains(image.DeletedTopics(), id) && !s.host.IsForeignDeletion(meta.LogID(id))
}

// SetAside implements replication.SetAside.
func (s *Salvager) SetAside(log *engine.Log, request salvage.Request, done func(undo func(), err error)) {
	s.running.Go(func() {
		var id string
		source, disk, err := s.SourceOf(log)
		if err == nil {
			id, err = s.Store.Add(s.Closing, disk, request, source)
		}
		done(func() { s.running.Go(func() { s.Store.Withdraw(id) }) }, err)
	})
}

// Report lists what this broker has set aside, evicted, or failed to set aside. It waits for no disk.
func (s *Service) Report() salvage.Report {
	report, image := s.Salvage.Store.Report(), s.Image()
	report.AddMissing(s.NodeID, s.Salvage.missing(image))
	report.Held = append(s.Remover.guard.listHeld(), s.Deletions.listHeld()...)
	// A new topic of the same name must not show what is still to be dropped, or is on an offline disk.
	report.Entries = slices.DeleteFunc(report.Entries, func(e salvage.Entry) bool { return s.Salvage.TopicDeleted(e.TopicID) })
	report.Evictions = slices.DeleteFunc(report.Evictions, func(e salvage.Eviction) bool { return s.Salvage.TopicDeleted(e.TopicID) })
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

// Drop deletes an entry or acknowledges its eviction. Given the id of a salvage.Held log, it deletes that log.
func (s *Service) Drop(id string) error {
	held, err := s.Remover.guard.dropHeld(id)
	if !held && !s.Deletions.dropHeld(id) {
		err = s.Salvage.drop(id)
	}
	if err != nil {
		return err
	}
	s.Logger.Warn("salvage dropped on request", "id", id)
	return nil
}

// salvageRecordTimeout bounds one update of the metadata's salvage records.
const salvageRecordTimeout = 3 * time.Second

func (s *Salvager) inventory(image *meta.Image) salvage.Inventory {
	v := s.Store.Inventory()
	disks, orphans := s.Disks(), s.Orphans(image)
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
		v.Unlisted[id.String()] = !leaving && (s.options.IsLeftOver == nil || !s.options.IsLeftOver(id))
	}
	return v
}

// Release takes unlisted logs out of the metadata before their deletion, so that a crash does not leave them missing.
func (s *Salvager) Release(logs ...meta.LogID) (done func()) {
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
func (s *Salvager) noteSeen(disks []engine.DiskStatus, logs iter.Seq[engine.LogID]) {
	for id := range logs {
		if disk := s.DiskOf(id); disks[disk].Err == nil {
			s.seen.Store(meta.LogID(id).String(), disk)
		}
	}
}

// ForgetSeen is for a disk that is about to come online, and may be a replacement.
func (s *Salvager) ForgetSeen(disk int) {
	for id := range s.seen.Range {
		s.seen.CompareAndDelete(id, disk)
	}
}

// keepRecorded tells the metadata what awaits an operator's decision on this broker, until the broker closes.
func (s *Salvager) keepRecorded() {
	for {
		s.record()
		select {
		case <-s.Closing.Done():
			return
		case <-s.Store.Changed():
		case <-time.After(salvageInterval):
		}
	}
}

// record brings the metadata up to date, and stops at the first failure.
func (s *Salvager) record() {
	select {
	case s.recording <- struct{}{}:
		defer func() { <-s.recording }()
	case <-time.After(salvageRecordTimeout):
		return
	}
	for {
		image := s.Image()
		command, needed := s.inventory(image).Update(image)
		if !needed {
			return
		}
		if err := s.propose(command); err != nil {
			if s.Closing.Err() == nil {
				s.LimitedLogger.Warn("cannot record salvage in the metadata; retrying", "error", err)
			}
			return
		}
	}
}

func (s *Salvager) propose(command meta.RecordSalvage) error {
	_, err := s.ProposeChangeWithin(s.Closing, salvageRecordTimeout, command)
	return err
}

func (s *Salvager) missing(image *meta.Image) []meta.SalvageRecord {
	if len(image.SalvageRecords()) == 0 {
		return nil
	}
	return s.inventory(image).Missing(image)
}

// drop acknowledges a missing entry, or else deletes a stored one.
func (s *Salvager) drop(id string) error {
	for _, r := range s.missing(s.Image()) {
		if salvage.ListedID(r) == id {
			return s.propose(meta.RecordSalvage{Remove: []meta.SalvageKey{r.SalvageKey}})
		}
	}
	defer s.record() // or else a restart would report the entry as missing
	return s.Store.Drop(id)
}

// SetTransactionAside copies a producer's records from request.From up to end.
func (s *Salvager) SetTransactionAside(ctx context.Context, log *engine.Log, request salvage.Request, end, producerID int64) error {
	disk, open := log.Disk(), s.openForSalvage(log)
	open.State.Frontiers = log.Frontiers()
	source, err := salvage.NewSource(s.logDirectory(disk, log.ID().String()), open)
	if err != nil {
		return err
	}
	return s.Store.AddTransaction(ctx, disk, request, end, producerID, source)
}
