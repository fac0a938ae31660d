package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// diskFailedAfter is how long one of several disks may hang before it goes offline.
const diskFailedAfter = time.Minute

// ErrMetadataDisk is what Start and Run return, and Failed receives, when the disk that also holds the metadata is offline.
var ErrMetadataDisk = errors.New("server: the disk with the metadata directory has failed")

// diskSet is the disks of a node that has, or had, more than one directory. They are in the order of Engine.Disks.
type diskSet struct {
	diskPlan
	locks           []atomic.Pointer[nodedir.Dir] // nil for the metadata directory and for disks that are closed
	metadataFailure atomic.Pointer[error]
	locations       locationTable
	keepers         sync.WaitGroup
	// recording guards the runs of the disks and the writes of ringlog.properties after startup.
	recording sync.Mutex
	// attempted has, for each disk, the last run that may have reached its label without being recorded.
	attempted []uint64
	labels    []labelWriter
}

// findDisks matches the directories with the disks on record, and writes nothing.
func (s *Server) findDisks(probes []probe) error {
	if probes == nil {
		probes = probeAll(s.config.LogDirs)
	}
	plan, err := planDisks(s.identity, s.config.DataDir, probes, probeAll)
	if err == nil {
		err = plan.loadEnds(s.config.DataDir, probes)
	}
	if err == nil {
		s.disks = &diskSet{diskPlan: plan, locks: make([]atomic.Pointer[nodedir.Dir], len(plan.disks)), attempted: make([]uint64, len(plan.disks)),
			labels: make([]labelWriter, len(plan.disks))}
	}
	return err
}

// openDisks locks the disks, formats new ones, and records them all before any gets a log.
func (s *Server) openDisks(context.Context) error {
	if s.disks == nil {
		return nil
	}
	if s.disks.olderMetadata && s.cluster == nil {
		return s.olderMetadataError()
	}
	if err := s.requireLevelForDisks(); err != nil {
		return err
	}
	if err := s.eachDisk(s.lockDisk); err != nil {
		return err
	}
	if err := s.raiseFormatForDisks(); err != nil { // only now: a directory that cannot be used must not end rollback
		return err
	}
	if slices.ContainsFunc(s.disks.disks, func(d plannedDisk) bool { return d.restored || d.ahead }) || s.disks.unprovenMetadata {
		s.interrupted = true // the mark of a clean shutdown says nothing about that copy
		s.markUncompared()
		if err := s.lock.SetStopped(false); err != nil {
			return fmt.Errorf("server: updating %s: %w", nodedir.LockName, err)
		}
	}
	if err := s.markRestoredMetadata(); err != nil {
		return err
	}
	if err := s.labelDisks(); err != nil {
		return err
	}
	s.logDisks()
	return nil
}

// eachDisk calls step concurrently for the disks that are not offline.
func (s *Server) eachDisk(step func(i int) error) error {
	errs := make([]error, len(s.disks.disks))
	var group sync.WaitGroup
	for i := range s.disks.disks {
		if s.disks.disks[i].err == nil {
			group.Go(func() { errs[i] = step(i) })
		}
	}
	group.Wait()
	return errors.Join(errs...)
}

// raiseFormatForDisks makes older releases refuse the metadata directory, in which they would miss logs.
func (s *Server) raiseFormatForDisks() error {
	if s.identity.level.Has(meta.FeatureDisks) {
		return nil
	}
	s.identity.level = meta.FeatureDisks.Level()
	if !s.empty {
		s.config.Logger.Info("the node now has several directories; older releases can no longer open them")
	}
	return s.identity.write(s.config.DataDir)
}

// requireLevelForDisks keeps every node of a cluster able to roll back until the upgrade is finalized.
func (s *Server) requireLevelForDisks() (err error) {
	const feature = meta.FeatureDisks
	image := s.stored
	switch {
	case s.identity.level.Has(feature) || s.cluster == nil || len(s.config.LogDirs) == 1:
		return nil
	case s.joined != nil:
		if image, err = meta.DecodeImage(s.joined.Image); err != nil {
			return fmt.Errorf("server: %w", err)
		}
	case s.empty && !s.cluster.FoundingLevel().Has(feature):
		return fmt.Errorf("%w: several directories in log.dirs (feature %s) need feature level %d, which not all founding nodes support; "+
			"upgrade them, or start this node with one directory", meta.ErrNotFinalized, feature, feature.Level())
	}
	if image != nil && !image.Allows(feature) {
		return fmt.Errorf("server: cannot use several directories in log.dirs yet; start this node with one: %w", image.RequireFeature(feature))
	}
	return nil
}

// lockDisk creates a new disk's directories and takes its lock.
func (s *Server) lockDisk(i int) error {
	d := &s.disks.disks[i]
	if d.id == (engine.DiskID{}) {
		if _, err := io.ReadFull(randomness, d.id[:]); err != nil {
			return fmt.Errorf("server: generating a disk id: %w", err)
		}
	}
	planned := *d
	lock, err := within(probeTimeout, func() (lock *nodedir.Dir, err error) {
		if planned.isNew {
			err = nodedir.Make(LogsDirectory(planned.path))
		}
		if err == nil && !planned.metadata {
			lock, err = lockDirectory(planned.path)
		}
		if err == nil && planned.staleMedium { // before a new label hides that
			_ = forgetMedium(planned.path) // adoptMedia tries again
		}
		return lock, err
	})
	s.disks.locks[i].Store(lock)
	return d.settle(err)
}

// settle returns err only if startup must fail. Otherwise a disk that cannot be used goes offline.
func (d *plannedDisk) settle(err error) error {
	if d.isNew || d.metadata || errors.Is(err, ErrLocked) {
		return err
	}
	d.err = err
	return nil
}

// acceptDiskLosses erases the evidence for diskLost. It runs once the metadata knows which logs must exist, so that
// none is created again. A provisional disk keeps its label.
func (s *Server) acceptDiskLosses() {
	if !s.diskLost() {
		return
	}
	var err error
	for i := range s.disks.disks {
		if d := &s.disks.disks[i]; d.restored && !d.provisional && d.err == nil {
			err = errors.Join(err, s.forgetEnds(d.id), s.advanceRun(i, d))
		}
	}
	for _, r := range slices.Concat(s.disks.givenUp, s.disks.drained) {
		err = errors.Join(err, s.forgetEnds(r.id))
	}
	s.disks.givenUp, s.disks.drained = nil, nil
	if err := errors.Join(err, s.recordDisks()); err != nil {
		s.config.Logger.Warn("cannot update the list of disks", "error", err)
	}
}

func (s *Server) logDisks() {
	log := s.config.Logger
	for _, r := range s.disks.givenUp {
		log.Warn("disk given up: its replicas are copied from other brokers, and partitions without another replica stay offline", "directory", r.path, "id", r.id)
	}
	for _, r := range s.disks.drained {
		log.Info("empty disk removed", "directory", r.path, "id", r.id)
	}
	for _, d := range s.disks.disks {
		switch {
		case d.err != nil:
		case d.isNew:
			log.Info("disk added", "directory", d.path, "id", d.id)
			if looksUnmounted(d.path, s.disks.disks, fileSystemOf) {
				log.Warn("the new disk is on the root file system, unlike the others: check that it is mounted", "directory", d.path)
			}
		case d.unknown:
			log.Warn("using a disk of this node that was not on record", "directory", d.path, "id", d.id)
		case d.unproven:
			log.Warn("disk is a copy that may be older: its last use did not end with a clean shutdown", "directory", d.path, "id", d.id)
		case d.restored:
			log.Warn("disk was restored from an older copy: it lacks what was written to it since", "directory", d.path, "id", d.id)
		case d.ahead:
			log.Warn("disk is newer than the metadata: the metadata was restored, or a startup or shutdown was interrupted", "directory", d.path, "id", d.id)
		}
	}
}

// looksUnmounted reports whether path alone, of several disks, is on the root file system.
func looksUnmounted(path string, disks []plannedDisk, device func(path string) uint64) bool {
	root := device("/")
	return len(disks) > 1 && device(path) == root &&
		!slices.ContainsFunc(disks, func(d plannedDisk) bool { return d.path != path && d.err == nil && device(d.path) == root })
}

// diskOptions describes the disks to the engine.
func (s *Server) diskOptions() ([]engine.DiskOptions, error) {
	disks := []plannedDisk{{diskRecord: diskRecord{id: s.identity.directoryID, path: absolute(s.config.DataDir)}}}
	if s.disks != nil {
		disks = s.disks.disks
	}
	var all []engine.DiskOptions
	for i, d := range disks {
		root := LogsDirectory(d.path)
		options := engine.DiskOptions{ID: d.id, Directory: root, Err: d.err, Shards: s.config.Shards / len(s.config.LogDirs),
			Reopenable: i < len(s.config.LogDirs),
			Open:       func() (disk.Disk, error) { return backend.Open(root, s.config.IO, backend.Options{}) }}
		if d.err != nil && d.metadata {
			return nil, fmt.Errorf("%w: %s: %w", ErrMetadataDisk, d.path, d.err)
		}
		if d.err == nil {
			options.SyncEachFile, options.FileSystem = !s.checkFileSystem(root).SyncfsDurable, fileSystemOf(root)
		}
		if at := slices.IndexFunc(all, func(o engine.DiskOptions) bool { return o.FileSystem == options.FileSystem }); at >= 0 && options.FileSystem != 0 {
			s.config.Logger.Warn("two log directories are on one file system: they fill up and fail together", "directory", root, "other", all[at].Directory)
		}
		all = append(all, options)
	}
	return all, nil
}

// fileSystemOf returns the device number of path, or 0.
func fileSystemOf(path string) uint64 {
	var status syscall.Stat_t
	if syscall.Stat(path, &status) != nil {
		return 0
	}
	return uint64(status.Dev)
}

// diskFailed stops the node if the disk also holds the metadata.
func (s *Server) diskFailed(index int, cause error) {
	if s.disks == nil || !s.disks.disks[index].metadata {
		return
	}
	err := fmt.Errorf("%w: %s: %w", ErrMetadataDisk, s.config.DataDir, cause)
	s.disks.metadataFailure.Store(&err)
	select {
	case s.failed <- err:
	default: // it ends already
	}
}

var errConvertWithoutDisk = errors.New("server: a standalone broker cannot become a cluster while a disk is missing or was just removed or restored; repair the disk, or make the change in a run without peer-addr")

// checkOfflineDisks fails a startup that cannot do without the disks that are offline.
func (s *Server) checkOfflineDisks() error {
	switch {
	case s.disks == nil:
	case s.disks.metadataFailure.Load() != nil:
		return *s.disks.metadataFailure.Load()
	case s.stored != nil && !s.stored.Clustered() && (s.diskLost() || len(s.offlineDisks()) > 0): // the cluster would create the last run's logs again
		return errConvertWithoutDisk
	}
	return nil
}

// diskLost reports whether logs of the last run may be gone with a disk that was given up, emptied or restored.
func (s *Server) diskLost() bool {
	return s.disks != nil && (len(s.disks.givenUp)+len(s.disks.drained) > 0 || slices.ContainsFunc(s.disks.disks, func(d plannedDisk) bool { return d.restored }))
}

// offlineDisks returns the directories of the disks that are offline.
func (s *Server) offlineDisks() (paths []string) {
	for _, d := range s.engine.Disks() {
		if d.Err != nil {
			paths = append(paths, filepath.Dir(d.Directory))
		}
	}
	return paths
}

// stalledFor returns for how long disks have held up the whole broker: all that are online, or the one with the metadata.
func (s *Server) stalledFor() time.Duration {
	online := slices.DeleteFunc(s.engine.Disks(), func(d engine.DiskStatus) bool { return d.Err != nil })
	if len(online) == 0 {
		return 0
	}
	for _, d := range online {
		if s.disks != nil && s.disks.disks[d.Index].metadata {
			return d.Pending
		}
	}
	return slices.MinFunc(online, func(a, b engine.DiskStatus) int { return cmp.Compare(a.Pending, b.Pending) }).Pending
}

// closeDisks advances the runs, so that a snapshot of this run is recognized as older, and releases the locks.
func (s *Server) closeDisks() {
	_, _ = within(time.Second, func() (struct{}, error) { s.disks.keepers.Wait(); return struct{}{}, nil })
	s.disks.recording.Lock()
	defer s.disks.recording.Unlock()
	if s.started.Load() {
		s.labelDisksInUse()
	}
	for i := range s.disks.locks {
		if lock := s.disks.locks[i].Swap(nil); lock != nil {
			_, _ = within(time.Second, func() (struct{}, error) { return struct{}{}, lock.Release() }) // the process's end releases it too
		}
	}
}

// writeIfMounted keeps a write out of the mount point of a disk whose absence has not been noticed yet.
func (s *Server) writeIfMounted(dir string, write func() error) error {
	lock := s.lock
	for i := range s.disks.disks {
		if d := &s.disks.disks[i]; d.path == dir && !d.metadata {
			lock = s.diskLock(i)
		}
	}
	_, err := within(probeTimeout, func() (struct{}, error) {
		if !lock.Mounted() {
			return struct{}{}, errNotMounted
		}
		return struct{}{}, write()
	})
	return err
}
