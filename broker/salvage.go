package broker

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/fsinfo"
	"ringlog/internal/salvage"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// salvageInterval is how often salvage is checked against its limits, deleted topics and cordoned disks.
	salvageInterval = time.Second
	// salvageReadBytes is the size of one read of a log that is being set aside.
	salvageReadBytes = 1 << 20
)

// salvager connects the salvage store to the engine, the metadata and replication.
type salvager struct {
	broker *Broker
	store  *salvage.Store
	// running counts the goroutines that replication has started.
	running sync.WaitGroup
	// recording is the lock of record. leaving has the meta.LogID of each unlisted log that is being deleted.
	recording chan struct{}
	leaving   sync.Map
	// seen has the disk of each log that was found unopened, by its id as text. Such a log leaves only on purpose.
	seen sync.Map
}

func (s *salvager) init(b *Broker) {
	s.broker, s.recording = b, make(chan struct{}, 1)
	s.noteSeen(b.disks(), slices.Values(b.engine.Unknown()))
	s.store = salvage.NewStore(salvage.Options{
		Broker: b.options.NodeID, Disks: s.disks, Now: b.Now, AgreedTime: b.ExpiryTime, Logger: b.log,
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

func (s *salvager) disks() (disks []salvage.Disk) {
	for _, d := range s.broker.disks() {
		disk := salvage.Disk{Directory: d.Directory, Offline: d.Err != nil, Cordoned: d.Cordoned}
		if s.broker.realEngine != nil {
			disk.FreeBytesMin = s.broker.realEngine.FreeBytesMin(d.Index)
		}
		disks = append(disks, disk)
	}
	return disks
}

// Reclaimable implements engine.Reclaimer.
func (s *salvager) Reclaimable(disk int) bool { return s.store.Reclaimable(disk) }

// Reclaim implements engine.Reclaimer.
func (s *salvager) Reclaim(disk int, freeBytes int64) {
	directory := s.broker.disks()[disk].Directory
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
	b := s.broker
	if b.realEngine != nil && len(b.disks()) > 1 {
		b.reconciler.retry.Go(func() {
			for ; b.closing.Err() == nil; sleep(b.closing, salvageInterval) {
				s.store.LeaveCordonedDisks(b.closing, b.realEngine.PickDisk)
			}
		})
	}
	b.reconciler.retry.Go(func() {
		search := salvage.ResendSearch{Store: s.store, Replica: s.replicaOf}
		for ; b.closing.Err() == nil; sleep(b.closing, salvageInterval) {
			search.Advance(b.closing)
		}
	})
	for ; b.closing.Err() == nil; sleep(b.closing, salvageInterval) {
		s.store.SettleTails(b.closing, s.judgeTail)
		s.store.DropTopics(b.topicDeleted)
		s.store.Expire()
		b.deletions.prune()
	}
}

// replicaOf implements salvage.ResendSearch.Replica.
func (s *salvager) replicaOf(e salvage.Entry) *salvage.OpenLog {
	topic, err := s.broker.Topic([]byte(e.Topic))
	log := topic.localLog(e.Partition)
	if err != nil || log == nil || topic.ID != e.TopicID {
		return nil
	}
	return s.broker.openForSalvage(log)
}

// KeptFiles returns the paths of the files in which recovery has left batches to the operator. It does no I/O.
func (b *Broker) KeptFiles() []string { return b.salvage.store.KeptFiles() }

// judgeTail keeps the torn tail of a log that may have committed records without a second replica.
func (s *salvager) judgeTail(id meta.LogID) (r salvage.Request, _ salvage.TailVerdict) {
	image, self := s.broker.Image(), s.broker.options.NodeID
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
func (b *Broker) topicDeleted(id meta.TopicID) bool {
	image := b.Image()
	_, exists := image.TopicByID(id)
	return !exists && slices.Contains(image.DeletedTopics(), id) && !b.isForeignDeletion(meta.LogID(id))
}

// setAside implements replication.SetAside.
func (s *salvager) setAside(log *engine.Log, request salvage.Request, done func(undo func(), err error)) {
	b := s.broker
	s.running.Go(func() {
		disk, id := log.Disk(), ""
		source, err := salvage.NewSource(b.logDirectory(disk, log.ID().String()), b.openForSalvage(log))
		if err == nil {
			id, err = s.store.Add(b.closing, disk, request, source)
		}
		done(func() { s.running.Go(func() { s.store.Withdraw(id) }) }, err)
	})
}

// logDirectory returns the path of a directory on a disk, or "" if the disk has no real files.
func (b *Broker) logDirectory(disk int, name string) string {
	root := b.disks()[disk].Directory
	if root == "" {
		return ""
	}
	return filepath.Join(root, name)
}

func (b *Broker) openForSalvage(log *engine.Log) *salvage.OpenLog {
	state := log.State()
	if b.options.Cluster == nil { // only a replicated log has a state
		state.Frontiers = log.Frontiers()
	}
	return &salvage.OpenLog{State: state, Read: func(ctx context.Context, offset int64, visit func(record.Batch) error) error {
		for {
			part := engine.ReadPart{Log: log, Offset: offset, BytesMax: salvageReadBytes, Bound: engine.BoundNext}
			read := &engine.Read{Parts: []engine.ReadPart{part}, BytesMax: salvageReadBytes, Aside: true}
			if err := b.awaitRead(ctx, read); err != nil {
				return err
			}
			var batches []byte // a copy, so that a slow disk pins none of the engine's memory
			for _, piece := range read.Parts[0].Batches {
				batches = append(batches, piece...)
			}
			final := len(batches) > 0 || offset >= read.Parts[0].Frontiers.Next
			if read.Release(); final {
				_, _, err := visitAll([][]byte{batches}, offset, func(batch record.Batch) (bool, error) { return true, visit(batch) })
				return err
			}
			sleep(ctx, emptyAnswerPause)
		}
	}}
}

// Salvage lists what this broker has set aside, evicted, or failed to set aside. It waits for no disk.
func (b *Broker) Salvage() salvage.Report {
	report, image := b.salvage.store.Report(), b.Image()
	report.AddMissing(b.options.NodeID, b.salvage.missing(image))
	report.Held = append(b.reconciler.remover.guard.listHeld(), b.deletions.listHeld()...)
	// A new topic of the same name must not show what is still to be dropped, or is on an offline disk.
	report.Entries = slices.DeleteFunc(report.Entries, func(e salvage.Entry) bool { return b.topicDeleted(e.TopicID) })
	report.Evictions = slices.DeleteFunc(report.Evictions, func(e salvage.Eviction) bool { return b.topicDeleted(e.TopicID) })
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
