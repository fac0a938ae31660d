package broker

import (
	"slices"
	"sync"
	"time"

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
	s.noteSeen(b.disks(), slices.Values(b.engine.Unknown()))
	s.store = salvage.NewStore(salvage.Options{
		Broker: b.options.NodeID, Disks: s.storeDisks, Now: b.Now, AgreedTime: b.ExpiryTime, Logger: b.log,
		Limits: func() salvage.Limits {
			d := b.Defaults()
			return salvage.Limits{
				Bytes: configInteger(d, "ringlog.salvage.max.bytes"), AgeMillis: configInteger(d, "ringlog.salvage.retention.ms"),
				KeepPresumed: !b.Image().Finalized(meta.FeatureSalvage),
			}
		},
	})
	if b.realEngine != nil {
		b.realEngine.SetReclaimer(s)
	}
}

func (s *salvager) storeDisks() (disks []salvage.Disk) {
	for _, d := range s.disks() {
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
	directory := s.disks()[disk].Directory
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
	if s.realEngine != nil && len(s.disks()) > 1 {
		s.background.Go(func() {
			for ; s.closing.Err() == nil; sleep(s.closing, salvageInterval) {
				s.store.LeaveCordonedDisks(s.closing, s.realEngine.PickDisk)
			}
		})
	}
	s.background.Go(func() {
		search := salvage.ResendSearch{Store: s.store, Replica: s.replicaOf}
		for ; s.closing.Err() == nil; sleep(s.closing, salvageInterval) {
			search.Advance(s.closing)
		}
	})
	for ; s.closing.Err() == nil; sleep(s.closing, salvageInterval) {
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
