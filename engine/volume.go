package engine

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
)

// ErrDiskOffline is returned for a log that is, or may be, on a disk that has failed or is missing. Such an error also
// matches ErrPoisoned.
var ErrDiskOffline = errors.New("engine: disk is offline")

// DiskID identifies a disk, wherever it is mounted.
type DiskID [16]byte

// String returns the id as 32 hex digits.
func (id DiskID) String() string { return hex.EncodeToString(id[:]) }

// DiskOptions describes one of an engine's disks.
type DiskOptions struct {
	ID DiskID
	// Directory is what messages call the disk's root.
	Directory string
	// Open is Options.OpenDisk for this disk.
	Open func() (disk.Disk, error)
	// Err, if set, is why the disk is offline from the start. Open is then not called.
	Err error
	// Shards is how many shards serve this disk; 0 is 1.
	Shards int
	// SyncEachFile is Options.SyncEachFile for this disk.
	SyncEachFile bool
	// FileSystem is equal for disks on one file system, where a failed syncfs concerns them all; 0 is unknown.
	FileSystem uint64
	// Reopenable gives the disk its shards even if it is offline from the start, so that ReopenDisk can call Open later.
	Reopenable bool
	// Affinity, if set, pins each of the disk's shards. New fails if it cannot; a Stepper takes only the pools.
	Affinity []ShardAffinity
	// SpareCores, if set, returns how much more CPU time the process could have used since the previous call. PlaceByLoad
	// takes no further shard into use without any.
	SpareCores func() float64
}

// DiskStatus is the condition of one disk.
type DiskStatus struct {
	// Index is the disk's position in Options.Disks.
	Index     int
	ID        DiskID
	Directory string
	// Err is why the disk is offline, or nil. A disk stays offline until Engine.AdmitDisk or the next startup.
	Err error
	// Full: free space is below the minimum. Stalled: Unresponsive has reached SlowAfter. Cordoned: see Engine.Cordon.
	Full, Stalled, Cordoned bool
	// Pending is the age of the oldest operation in flight.
	Pending time.Duration
	// Unresponsive is the part of Pending since the disk last completed an operation that had waited comparably long.
	Unresponsive time.Duration
	// Backlog is about how long the appends of busy logs wait to be written, in whole seconds.
	Backlog time.Duration
	// Latency is the time of its fastest recent commit, or 0 if it has had too few. LatencyAge is the time since it was measured.
	Latency, LatencyAge time.Duration
	// TotalBytes and FreeBytes are those of its file system, or 0 if unknown.
	TotalBytes, FreeBytes int64
	// Logs counts its logs, open or not. It is 0 if the disk could not be read at startup.
	Logs int
	// Shards are indexes into Metrics.Shards. A disk that could not be opened has none, unless it is Reopenable.
	Shards []int
	// Reopened counts the calls of Engine.ReopenDisk.
	Reopened int
	// NeedsRestart is what Engine.ExplainDisk has last said of an offline disk.
	NeedsRestart bool
	// WriteFailed says that the last Engine.WriteFailure has found one.
	WriteFailed bool
	// ReservedBytes is preallocated for future records of its open logs. It is counted once per Options.CheckpointInterval.
	ReservedBytes int64
	// WriteLoad is 0 while the device has bandwidth to spare, 1 while batches bypass the journal so that it keeps up, and 2 while it
	// is saturated. SaturatedFor is the total time in the last state.
	WriteLoad    int
	SaturatedFor time.Duration
	// WriteCapacity is the bytes a second that the device wrote when it was last saturated, or 0.
	WriteCapacity int64
	// WaitedFor is the total time in which appends waited in the disk's scheduler because the device was busy.
	WaitedFor time.Duration
}

// volume is one disk: a directory with its own shards, journals, checkpoints and placement table.
type volume struct {
	index     int
	options   DiskOptions
	shards    []*shard
	placement placement
	writes    sharedDevice
	snapshots heldSnapshots

	movingLogs atomic.Int32 // logs that are leaving one of its shards for another
	hadMoves   atomic.Bool  // such a move has been begun: see moveTraces

	// Set during its recovery.
	namesDurable bool        // the directories of all its logs are synced
	listed       atomic.Bool // the engine knows which logs it holds
	unproven     atomic.Bool // some of them may lack their last batches

	fileSystem atomic.Pointer[fileSystem]
	cordoned   atomic.Bool
	keepCordon atomic.Bool // see CordonUntilClose
	life       atomic.Pointer[volumeLife]
	// ends has a durableEnd for each log that was open when the disk was closed, until the log is removed, or open
	// again on the online disk.
	ends sync.Map
	// poisoned has the logs that the last WriteFailure found. It and reopenedFor belong to the caller of that method.
	poisoned    []LogID
	reopenedFor map[LogID]reopenings
}

// fileSystem is shared by the disks on it.
type fileSystem struct {
	id uint64
	// syncFailed is the first failure of a syncfs. No flush is believed after it (rule 13), until a disk is reopened.
	syncFailed atomic.Pointer[error]

	overdraftMu sync.Mutex
	overdraft   plan.Overdraft
}

// fileSystem returns the one with that id, unless the id is unknown or a syncfs has failed there.
func (e *Engine) fileSystem(id uint64) *fileSystem {
	for _, v := range e.volumes {
		if f := v.fileSystem.Load(); id != 0 && f.id == id && f.syncFailed.Load() == nil {
			return f
		}
	}
	return &fileSystem{id: id}
}

// volumeLife lasts from the opening of a disk until it is reopened.
type volumeLife struct {
	reopened int // how many came before
	failure  atomic.Pointer[offlineError]
	offline  chan struct{} // closed after failure is set

	// recovering is the failure of the previous life, until AdmitDisk. That also takes the lists of the logs which have a
	// directory on the disk, and of those which only its checkpoints know.
	recovering        atomic.Pointer[offlineError]
	found, remembered []LogID

	explanation atomic.Pointer[diskExplanation]
	writeFailed atomic.Bool
	// outdated is the result of Engine.OutdatedLog.
	outdated atomic.Pointer[error]
}

func newVolumeLife(reopened int) *volumeLife {
	return &volumeLife{reopened: reopened, offline: make(chan struct{})}
}

// err returns why the disk's shards must not use it, or nil.
func (l *volumeLife) err() error {
	if failure := l.failure.Load(); failure != nil {
		return failure
	}
	return nil
}

// offlineError does not wrap its cause: callers must not mistake a missing disk for a missing or corrupt log.
type offlineError struct{ text string }

func (e *offlineError) Error() string { return e.text }

func (e *offlineError) Is(target error) bool {
	return target == ErrDiskOffline || target == ErrPoisoned
}

// err returns why the disk is offline, or nil.
func (v *volume) err() error {
	life := v.life.Load()
	if failure := cmp.Or(life.failure.Load(), life.recovering.Load()); failure != nil {
		return failure
	}
	return nil
}

// addVolume adds a disk and, unless it is offline for good, its shards.
func (e *Engine) addVolume(options DiskOptions) {
	v := &volume{index: len(e.volumes), options: options, reopenedFor: make(map[LogID]reopenings)}
	v.life.Store(newVolumeLife(0))
	v.fileSystem.Store(e.fileSystem(options.FileSystem))
	e.volumes = append(e.volumes, v)
	v.placement.init(max(options.Shards, 1), e.options.Placement == PlaceByLoad)
	if options.Err != nil {
		if e.failVolume(v, options.Err); !options.Reopenable {
			return
		}
	}
	for range max(options.Shards, 1) {
		s := newShard(e, v)
		e.shards, v.shards = append(e.shards, s), append(v.shards, s)
	}
}

// several reports whether the engine has more than one disk. Only then does a fault take a disk offline: the logs of
// a single disk stay readable.
func (e *Engine) several() bool { return len(e.options.Disks) > 1 }

// FailDisk takes a disk offline. Its logs reject appends, and calls that concern them return
// ErrDiskOffline. It does not block.
func (e *Engine) FailDisk(index int, cause error) { e.failVolume(e.volumes[index], cause) }

func (e *Engine) failVolume(v *volume, cause error) {
	e.takeOffline(v, cause, func() {
		if e.options.DiskFailed != nil && v.life.Load().recovering.Load() == nil { // a failed reopening is no new failure
			e.options.DiskFailed(v.index, cause)
		}
	})
}

// takeOffline leaves the shards running, because they also lead reads that span other disks. It calls announce before
// waiting calls fail, unless the disk was offline already.
func (e *Engine) takeOffline(v *volume, cause error, announce func()) {
	life, failure := v.life.Load(), &offlineError{fmt.Sprintf("disk %s is offline: %v", v.options.Directory, cause)}
	if !life.failure.CompareAndSwap(nil, failure) {
		return
	}
	e.options.Logger.Error("disk is offline: its partitions are unavailable on this broker", "directory", v.options.Directory, "id", v.options.ID, "error", cause)
	for _, s := range v.shards {
		s.inbox.send(message{call: &call{ended: make(chan struct{}), run: func(*job) error {
			s.failLogs(failure)
			return nil
		}}})
	}
	announce()
	close(life.offline)
}

// failDisk takes the shard's disk offline if it is one of several.
func (s *shard) failDisk(cause error) {
	if s.engine.several() {
		s.engine.failVolume(s.volume, cause)
	}
}

// probeDisk tells a failed log from a failed disk by writing a checkpoint, whose failure takes the disk offline.
func (s *shard) probeDisk() {
	if started := s.checkpointer.file.name != ""; s.engine.several() && started && !s.closing {
		s.checkpointer.wantCheckpoint(s)
	}
}

var errDiskStalled = errors.New("its disk is not responding")

// handleStall keeps a hung disk from holding up the others. After a quarter of Options.DiskTimeout it rejects the
// appends that would wait, because they hold request memory; after all of it the disk goes offline. If no other disk
// responds either, the cause is elsewhere and may pass.
func (s *shard) handleStall(stalled time.Duration) {
	timeout := s.options.DiskTimeout
	if timeout == 0 || stalled < timeout/4 || !s.engine.otherResponds(s.volume, s.now) {
		return
	}
	if !s.device.shedding {
		s.device.shedding = true
		for l := range s.logs.all {
			l.retryWaiting()
		}
	}
	if stalled >= timeout {
		s.failDisk(errNoResponse(stalled))
	}
}

func errNoResponse(stalled time.Duration) error {
	return fmt.Errorf("it has not responded for %v", stalled)
}

func (e *Engine) otherResponds(stalled *volume, now time.Duration) bool {
	return slices.ContainsFunc(e.volumes, func(v *volume) bool { return v != stalled && v.err() == nil && v.unresponsive(now) < SlowAfter })
}

// pending returns the age of the disk's oldest operation in flight.
func (v *volume) pending(now time.Duration) (age time.Duration) {
	for _, s := range v.shards {
		if since := s.counters.device.since.Load(); since != 0 {
			age = max(age, s.engine.Running(now-time.Duration(since)))
		}
	}
	return age
}

// unresponsive is DiskStatus.Unresponsive.
func (v *volume) unresponsive(now time.Duration) (longest time.Duration) {
	for _, s := range v.shards {
		longest = max(longest, s.counters.device.unresponsive(now, s.engine.pauses))
	}
	return longest
}

// backlog is DiskStatus.Backlog.
func (v *volume) backlog() (longest time.Duration) {
	for _, s := range v.shards {
		longest = max(longest, time.Duration(s.counters.device.backlog.Load()))
	}
	return longest
}

// status leaves out Logs and Shards.
func (v *volume) status(now time.Duration) DiskStatus {
	d := DiskStatus{Index: v.index, ID: v.options.ID, Directory: v.options.Directory, Err: v.err(), Cordoned: v.cordoned.Load() || v.keepCordon.Load(), Pending: v.pending(now)}
	v.writes.describe(now, &d)
	life := v.life.Load()
	d.Unresponsive = v.unresponsive(now)
	d.Backlog = v.backlog()
	d.Stalled, d.Reopened, d.WriteFailed = d.Unresponsive >= SlowAfter, life.reopened, life.writeFailed.Load()
	if x := life.explanation.Load(); x != nil && d.Err != nil {
		d.Err, d.NeedsRestart = &offlineError{d.Err.Error() + "; " + x.text}, x.needsRestart
	}
	for _, s := range v.shards {
		space := &s.counters.space
		d.ReservedBytes += space.reserved.Load()
		d.Full = d.Full || space.low.Load() != 0
		if total, free := space.total.Load(), space.free.Load(); total > 0 && (d.TotalBytes == 0 || free < d.FreeBytes) {
			d.TotalBytes, d.FreeBytes = total, free
		}
	}
	return d
}

// Disks describes every disk, in the order of Options.Disks. It does not block.
func (e *Engine) Disks() []DiskStatus {
	now := e.options.Monotonic()
	disks := make([]DiskStatus, len(e.volumes))
	for i, v := range e.volumes {
		disks[i] = v.status(now)
		disks[i].Logs = e.assigned.count(v)
		for _, s := range v.shards {
			disks[i].Shards = append(disks[i].Shards, s.number)
		}
	}
	return disks
}

// DiskMetrics is Metrics for the shards of one disk.
func (e *Engine) DiskMetrics(index int) Metrics { return e.metricsOf(e.volumes[index].shards) }

// Cordon keeps new logs off a disk while another one is online, or admits them again.
func (e *Engine) Cordon(index int, cordoned bool) { e.volumes[index].cordoned.Store(cordoned) }

// CordonUntilClose cordons a disk regardless of later calls of Cordon. It gets no new log even if no other disk can take it.
func (e *Engine) CordonUntilClose(index int) { e.volumes[index].keepCordon.Store(true) }

// cordonErr returns an ErrDiskOffline after CordonUntilClose.
func (v *volume) cordonErr() error {
	if !v.keepCordon.Load() {
		return nil
	}
	return &offlineError{fmt.Sprintf("disk %s takes no new logs", v.options.Directory)}
}

// Disk returns the index of the log's disk. It is safe for concurrent use.
func (l *Log) Disk() int {
	if l.engine == nil {
		return 0
	}
	return l.engine.shards[l.home.Load()].volume.index
}

// DiskErr returns why the log's disk is offline, or nil. It is safe for concurrent use.
func (l *Log) DiskErr() error {
	if l.engine == nil {
		return nil
	}
	return l.engine.shards[l.home.Load()].volume.err()
}

const (
	// offlineCloseWait is how long Close waits for the shards of offline disks, which may hang.
	offlineCloseWait = time.Second
	// offlineCloseTurns is the same for a Stepper.
	offlineCloseTurns = 10_000
)

// awaitShards waits until the shards have ended, and abandons those of offline disks that do not.
func (e *Engine) awaitShards(ctx context.Context) error {
	if e.drive != nil {
		online := func(s *shard) bool { return !s.closed && s.volume.err() == nil }
		for turns := 0; turns < offlineCloseTurns && e.drive() == nil; {
			if !slices.ContainsFunc(e.shards, online) {
				turns++
			}
		}
		return nil
	}
	var abandon <-chan time.Time
	for _, s := range e.shards {
		select {
		case <-s.ended:
		case <-s.volume.life.Load().offline:
			abandon = time.After(offlineCloseWait)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	select {
	case <-e.rested:
	case <-abandon:
		e.over.Lock()
		defer e.over.Unlock()
		e.endLocked(nil)
	}
	return nil
}
