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
	"ringlog/internal/base/fsinfo"
	"ringlog/internal/base/resources"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A disk is one of the node's log directories. An operator can mount the wrong one, none, or an older copy, and each of
// these looks like a disk without some records. diskSet keeps the node from serving that as the truth:
//
//	findDisks             reads the directories and plans what each one is (disk_probe.go, disk_plan.go)
//	openDisks             locks them, formats new ones, and advances their labels (disk_runs.go)
//	withholdOutdatedLogs  keeps logs offline whose newest copy may be elsewhere (disk_withhold.go, disk_restored.go)
//	acceptDiskLosses      forgets lost disks, once the metadata knows which logs must exist
//	watchDisks            takes a disk offline when it fails, and back when it returns (disk_keeper.go, disk_return.go)
//	closeDisks            advances the labels again
//
// A single directory is a set of one, in which most of these have nothing to do.

// diskFailedAfter is how long one of several disks may hang before it goes offline.
const diskFailedAfter = time.Minute

// ErrMetadataDisk is what Start and Run return, and Failed receives, when the disk that also holds the metadata is offline.
var ErrMetadataDisk = errors.New("server: the disk with the metadata directory has failed")

// diskSet decides which disks, and which logs on them, may serve. It also writes ringlog.properties once the disks are open.
type diskSet struct {
	config   *resolved
	life     *lifetime
	found    *findings
	identity *identity
	// isForeign is foreignSet.contains, which each disk records with its history.
	isForeign func(meta.LogID) bool

	// Startup sets these as it opens them. A dedicated controller has no engine.
	metadata *nodedir.Dir
	guard    *securityGuard
	engine   *engine.Engine
	quorum   quorum

	// labelled is false for a node that has only ever had one directory, which gets no label and no locations.
	labelled bool
	// The plan's disks, and the next three slices, are in the order of Engine.Disks.
	diskPlan
	locks  []atomic.Pointer[nodedir.Dir] // nil for the metadata directory and for disks that are closed
	labels []labelWriter
	// attempted has the last run that may have reached a disk's label without being recorded.
	attempted []uint64

	locations       locationTable
	metadataFailure atomic.Pointer[error]
	// offlineReasons has, by a disk's index, the error that keeps it offline.
	offlineReasons sync.Map
	keepers        sync.WaitGroup

	// recording guards the runs of the disks and the writes of ringlog.properties after startup.
	recording sync.Mutex
	// recordedLevel is the format version in ringlog.properties.
	recordedLevel meta.FeatureLevel
}

// quorum is what the disks need of the metadata.
type quorum interface {
	Image() *meta.Image
	Propose(context.Context, meta.Command) (meta.Result, error)
	Subscribe(*meta.Image, func(meta.Delta, *meta.Image)) func()
}

// findDisks is matchDisks, and creates the engine's directory of a set of one.
func (set *diskSet) findDisks(probes []probe) error {
	if err := set.matchDisks(probes); err != nil || set.labelled {
		return err
	}
	return nodedir.Make(LogsDirectory(set.config.DataDir))
}

// matchDisks matches the directories with the disks on record. It writes nothing.
func (set *diskSet) matchDisks(probes []probe) error {
	dir := set.config.DataDir
	if single := set.config.singleDirectory() && set.identity.disks == ""; single || set.config.isController() {
		set.usePlan(diskPlan{disks: []plannedDisk{{diskRecord: diskRecord{id: set.identity.directoryID, path: absolute(dir)}, metadata: true}}})
		return nil
	}
	if probes == nil {
		probes = probeAll(set.config.LogDirs)
	}
	plan, err := planDisks(*set.identity, dir, probes, probeAll)
	if err == nil {
		err = plan.loadEnds(dir, probes)
	}
	if err == nil {
		set.usePlan(plan)
		set.labelled, set.found.olderMetadataDisk = true, plan.restoredMetadata
	}
	return err
}

func (set *diskSet) usePlan(plan diskPlan) {
	count := len(plan.disks)
	set.diskPlan, set.locks, set.labels, set.attempted = plan, make([]atomic.Pointer[nodedir.Dir], count), make([]labelWriter, count), make([]uint64, count)
}

// openDisks locks the disks, formats new ones, and records them all before any gets a log.
func (set *diskSet) openDisks() error {
	if !set.labelled {
		return nil
	}
	if set.olderMetadata && set.config.peering == nil {
		return set.olderMetadataError()
	}
	if err := set.eachDisk(set.lockDisk); err != nil {
		return err
	}
	if err := set.raiseFormatForDisks(); err != nil { // only now: a directory that cannot be used must not end rollback
		return err
	}
	outOfStep := slices.ContainsFunc(set.disks, func(d plannedDisk) bool { return d.restored() || d.label == labelAhead })
	if outOfStep || set.unprovenMetadata {
		set.found.interrupted = true // the mark of a clean shutdown says nothing about that copy
		set.found.markUncompared(set.config, set.metadata)
		if err := set.metadata.SetStopped(false); err != nil {
			return fmt.Errorf("server: updating %s: %w", nodedir.LockName, err)
		}
	}
	if err := set.markRestoredMetadata(); err != nil {
		return err
	}
	if err := set.labelDisks(); err != nil {
		return err
	}
	set.logDisks()
	return nil
}

// eachDisk calls step concurrently for the disks that are not offline.
func (set *diskSet) eachDisk(step func(i int) error) error {
	errs := make([]error, len(set.disks))
	var group sync.WaitGroup
	for i := range set.disks {
		if set.disks[i].err == nil {
			group.Go(func() { errs[i] = step(i) })
		}
	}
	group.Wait()
	return errors.Join(errs...)
}

// raiseFormatForDisks makes older releases refuse the metadata directory, in which they would miss logs.
func (set *diskSet) raiseFormatForDisks() error {
	if set.identity.level.Has(meta.FeatureDisks) {
		return nil
	}
	set.identity.level = meta.FeatureDisks.Level()
	if !set.found.empty {
		set.config.Logger.Info("the node now has several directories; older releases can no longer open them")
	}
	return set.identity.write(set.config.DataDir)
}

// lockDisk creates a new disk's directories and takes its lock.
func (set *diskSet) lockDisk(i int) error {
	d := &set.disks[i]
	if d.id == (engine.DiskID{}) {
		if _, err := io.ReadFull(randomness, d.id[:]); err != nil {
			return fmt.Errorf("server: generating a disk id: %w", err)
		}
	}
	planned := *d
	lock, err := within(probeTimeout, func() (lock *nodedir.Dir, err error) {
		if planned.label == labelNew {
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
	set.locks[i].Store(lock)
	return d.settle(err)
}

// settle returns err only if startup must fail. Otherwise a disk that cannot be used goes offline.
func (d *plannedDisk) settle(err error) error {
	if d.label == labelNew || d.metadata || errors.Is(err, ErrLocked) {
		return err
	}
	d.err = err
	return nil
}

// acceptDiskLosses erases the evidence for diskLost. It runs once the metadata knows which logs must exist, so that
// none is created again. A provisional disk keeps its label.
func (set *diskSet) acceptDiskLosses() {
	if !set.diskLost() {
		return
	}
	var err error
	for i := range set.disks {
		if d := &set.disks[i]; d.restored() && !d.provisional && d.err == nil {
			err = errors.Join(err, set.forgetEnds(d.id), set.advanceRun(i, d))
		}
	}
	for _, r := range slices.Concat(set.givenUp, set.drained) {
		err = errors.Join(err, set.forgetEnds(r.id))
	}
	set.givenUp, set.drained = nil, nil
	if err := errors.Join(err, set.recordDisks()); err != nil {
		set.config.Logger.Warn("cannot update the list of disks", "error", err)
	}
}

func (set *diskSet) logDisks() {
	log := set.config.Logger
	for _, r := range set.givenUp {
		log.Warn("disk given up: its replicas are copied from other brokers, and partitions without another replica stay offline", "directory", r.path, "id", r.id)
	}
	for _, r := range set.drained {
		log.Info("empty disk removed", "directory", r.path, "id", r.id)
	}
	for _, d := range set.disks {
		switch {
		case d.err != nil:
		case d.label == labelNew:
			log.Info("disk added", "directory", d.path, "id", d.id)
			if looksUnmounted(d.path, set.disks, fileSystemOf) {
				log.Warn("the new disk is on the root file system, unlike the others: check that it is mounted", "directory", d.path)
			}
		case d.label == labelUnrecorded:
			log.Warn("using a disk of this node that was not on record", "directory", d.path, "id", d.id)
		case d.copy == copyUnproven:
			log.Warn("disk is a copy that may be older: its last use did not end with a clean shutdown", "directory", d.path, "id", d.id)
		case d.restored():
			log.Warn("disk was restored from an older copy: it lacks what was written to it since", "directory", d.path, "id", d.id)
		case d.label == labelAhead:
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
func (set *diskSet) diskOptions() ([]engine.DiskOptions, error) {
	var all []engine.DiskOptions
	for i, d := range set.disks {
		root := LogsDirectory(d.path)
		options := engine.DiskOptions{ID: d.id, Directory: root, Err: d.err, Shards: set.config.Shards / len(set.config.LogDirs),
			Reopenable: i < len(set.config.LogDirs), SpareCores: new(resources.SpareMeter).Cores,
			Open: func() (disk.Disk, error) { return backend.Open(root, set.config.IO, backend.Options{}) }}
		if d.err == nil {
			info := set.checkFileSystem(root)
			options.SyncEachFile, options.FileSystem = !info.SyncfsDurable, fileSystemOf(root)
			if info.Buffered {
				options.Err = d.dropCacheAtStartup()
			}
		}
		if options.Err != nil && d.metadata {
			return nil, fmt.Errorf("%w: %s: %w", ErrMetadataDisk, d.path, options.Err)
		}
		if at := slices.IndexFunc(all, func(o engine.DiskOptions) bool { return o.FileSystem == options.FileSystem }); at >= 0 && options.FileSystem != 0 {
			set.config.Logger.Warn("two log directories are on one file system: they fill up and fail together", "directory", root, "other", all[at].Directory)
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
func (set *diskSet) diskFailed(index int, cause error) {
	if !set.labelled || !set.disks[index].metadata {
		return
	}
	err := fmt.Errorf("%w: %s: %w", ErrMetadataDisk, set.config.DataDir, cause)
	set.metadataFailure.Store(&err)
	set.life.fail(err)
}

var errConvertWithoutDisk = errors.New("server: a standalone broker cannot become a cluster while a disk is missing or was just removed or restored; repair the disk, or make the change in a run without peer-addr")

// checkOfflineDisks fails a startup that cannot do without the disks that are offline.
func (set *diskSet) checkOfflineDisks() error {
	converting := set.found.stored != nil && !set.found.stored.Clustered()
	switch {
	case !set.labelled:
	case set.metadataFailure.Load() != nil:
		return *set.metadataFailure.Load()
	case converting && (set.diskLost() || len(set.offlineDisks()) > 0): // the cluster would create the last run's logs again
		return errConvertWithoutDisk
	}
	return nil
}

// diskLost reports whether logs of the last run may be gone with a disk that was given up, emptied or restored.
func (set *diskSet) diskLost() bool {
	return len(set.givenUp)+len(set.drained) > 0 || slices.ContainsFunc(set.disks, func(d plannedDisk) bool { return d.restored() })
}

// offlineDisks returns the directories of the disks that are offline.
func (set *diskSet) offlineDisks() (paths []string) {
	for _, d := range set.engine.Disks() {
		if d.Err != nil {
			paths = append(paths, filepath.Dir(d.Directory))
		}
	}
	return paths
}

// stalledFor returns for how long disks have held up the whole broker: all that are online, or the one with the metadata.
func (set *diskSet) stalledFor() time.Duration {
	online := slices.DeleteFunc(set.engine.Disks(), func(d engine.DiskStatus) bool { return d.Err != nil })
	if len(online) == 0 {
		return 0
	}
	for _, d := range online {
		if set.disks[d.Index].metadata {
			return d.Unresponsive
		}
	}
	return slices.MinFunc(online, func(a, b engine.DiskStatus) int { return cmp.Compare(a.Unresponsive, b.Unresponsive) }).Unresponsive
}

// closeDisks advances the runs, so that a snapshot of this run is recognized as older, and releases the locks.
func (set *diskSet) closeDisks() {
	if !set.labelled {
		return
	}
	_, _ = within(time.Second, func() (struct{}, error) { set.keepers.Wait(); return struct{}{}, nil })
	set.recording.Lock()
	defer set.recording.Unlock()
	if set.life.started.Load() && !set.life.crashed.Load() {
		set.labelDisksInUse()
	}
	for i := range set.locks {
		if lock := set.locks[i].Swap(nil); lock != nil {
			_, _ = within(time.Second, func() (struct{}, error) { return struct{}{}, lock.Release() }) // the process's end releases it too
		}
	}
}

// writeIfMounted keeps a write out of the mount point of a disk whose absence has not been noticed yet.
func (set *diskSet) writeIfMounted(dir string, write func() error) error {
	lock := set.metadata
	for i := range set.disks {
		if d := &set.disks[i]; d.path == dir && !d.metadata {
			lock = set.diskLock(i)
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

// checkFileSystem describes the file system of the logs and logs what affects durability.
func (set *diskSet) checkFileSystem(path string) fsinfo.Info {
	info, _ := fsinfo.Of(path) // the zero Info assumes nothing
	if info.Volatile {
		set.config.Logger.Warn("data directory is on tmpfs or ramfs: all records are lost at reboot", "directory", path)
	}
	if !info.SyncfsDurable {
		set.config.Logger.Info("file system has no reliable syncfs: syncing each file", "directory", path)
	}
	return info
}

// allInService reports whether a shutdown covers every log, so that it may count as clean.
func (set *diskSet) allInService() bool {
	return len(set.offlineDisks()) == 0 && !set.hasProvisionalDisk()
}
