package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"ringlog/broker"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
)

// A disk that fails goes offline alone, and returns without a restart. Its keeper checks it once a second:
//
//	online ──▶ offline ──▶ closed ──▶ recognized ──▶ reopened ──▶ online
//
// It goes offline when it is unmounted, hangs or has a failed write. The keeper then closes everything on it, so that the
// operator can repair or remount it, and waits until the directory has the same disk and takes writes (disk_return.go).
// Reopening repeats the steps of a startup for that disk. A failure goes back to closed, with a growing pause.

// poisonedGrace is how long a poisoned log may stay before its whole disk is reopened. A cluster replaces it meanwhile if it can.
const poisonedGrace = 5 * time.Second

// errNeedsRestart marks what only a startup can decide about a disk that has returned.
var errNeedsRestart = errors.New("restart the broker")

// diskKeeper takes one disk offline when it is unmounted, and brings it back when it works again. It has a goroutine of its own,
// which a hung device may block for any time.
type diskKeeper struct {
	set           *diskSet
	broker        *broker.Broker
	metadataWorks func() bool
	index         int
	logs          string      // the engine's directory
	logsInfo      fs.FileInfo // of logs when the disk came online, or nil
	began         time.Time
	backoff       reopenBackoff
	// poisonedSince is when a write failure was first seen on the disk while it is online, or 0.
	poisonedSince time.Duration
	// labelledAt is when renewLabel last ran.
	labelledAt time.Duration
	// said is the last explanation in the log.
	said string
	// savedEnds is the content of the disk's file of log ends, or "".
	savedEnds string
	// diverged says that an older copy of the disk was online.
	diverged bool
}

// watchDisks starts a keeper for each disk. A shutdown waits for them only briefly, because a disk may hang.
// metadataWorks reports whether a reopened disk could be admitted now.
func (set *diskSet) watchDisks(b *broker.Broker, metadataWorks func() bool) {
	ctx := set.life.untilStopping()
	if set.labelled {
		set.keepers.Go(func() { set.keepMetadataMedium(ctx) })
	}
	for i, status := range set.engine.Disks() {
		d := &set.disks[i]
		k := &diskKeeper{set: set, broker: b, metadataWorks: metadataWorks, index: i, logs: status.Directory, began: time.Now()}
		if k.noteReason(d.err); d.ends != nil {
			k.diverged, k.savedEnds = d.diverged, d.ends.text(d.diverged)
		}
		set.keepers.Go(func() { k.run(ctx) })
	}
}

func (k *diskKeeper) now() time.Duration        { return time.Since(k.began) }
func (k *diskKeeper) status() engine.DiskStatus { return k.set.engine.Disks()[k.index] }

func (k *diskKeeper) run(ctx context.Context) {
	k.noteLogs()
	for tick(ctx) {
		if k.status().Err == nil {
			k.checkLateLogs()
			k.checkMount()
			k.checkWrites(ctx)
			k.renewLabel()
			k.renewMedium()
		}
		if k.status().Err != nil {
			k.recover(ctx)
			k.noteLogs()
		}
	}
	if err := k.set.engine.OutdatedLog(k.index); err != nil && k.set.canReject(k.index) {
		k.diverged = k.diverged || k.status().Err == nil
		k.explain(k.reject(err)) // it may have been found since the last tick
	}
}

// tick waits for the next check, and is false at shutdown.
func tick(ctx context.Context) bool {
	return pacing.Sleep(ctx, directoryInterval) == nil
}

// noteLogs remembers which directory the engine has opened.
func (k *diskKeeper) noteLogs() {
	k.logsInfo = nil
	if k.status().Err == nil {
		k.logsInfo, _ = os.Stat(k.logs) // checkMount reports an error
	}
}

// checkMount takes the disk offline if its directory is unmounted, removed or replaced. Open files would go on working.
func (k *diskKeeper) checkMount() {
	info, err := os.Stat(k.logs)
	moved := errors.Is(err, fs.ErrNotExist) || err == nil && k.logsInfo != nil && !os.SameFile(info, k.logsInfo)
	switch lock := k.set.diskLock(k.index); {
	case lock == nil && (!moved || !k.set.metadata.Mounted()):
		return // watchDirectory has the metadata directory
	case lock != nil && !lock.Mounted():
		err = errors.New("its directory was unmounted, removed or replaced")
	case moved:
		err = fmt.Errorf("another program has removed or replaced %s", k.logs)
	}
	if err != nil {
		k.set.engine.FailDisk(k.index, err)
	}
}

// checkWrites suspends a disk with a poisoned journal or log once its device takes writes. Until then its logs stay readable.
func (k *diskKeeper) checkWrites(ctx context.Context) {
	cause := k.set.engine.WriteFailure(ctx, k.index)
	switch {
	case cause == nil || !canDropCache:
		k.poisonedSince = 0
	case k.poisonedSince == 0:
		k.poisonedSince = k.now()
		k.backoff.failed(k.now())
	case k.now()-k.poisonedSince < poisonedGrace || !k.backoff.due(k.now()): // too early
	case k.metadataWorks() && probeWrite(k.logs) == nil && probeFailedFile(k.logs, cause) == nil:
		if k.broker.YieldDisk(ctx, k.index); ctx.Err() == nil {
			k.set.engine.SuspendDisk(k.index, cause)
		}
	}
}

// recover returns when the disk is online again, or at shutdown.
func (k *diskKeeper) recover(ctx context.Context) {
	set := k.set
	if k.poisonedSince == 0 { // otherwise checkWrites has counted the failure
		k.backoff.failed(k.now())
	}
	k.poisonedSince = 0
	for closed := false; ctx.Err() == nil; tick(ctx) {
		if err := k.obstacle(); err != nil {
			k.explain(err)
			continue
		}
		if !closed {
			set.engine.ExplainDisk(k.index, "it is closed once the device has finished its operations", false)
			if closed = k.close(ctx) == nil; !closed {
				return // the broker stops
			}
		}
		err := k.check()
		if err == nil && !k.backoff.due(k.now()) {
			set.engine.ExplainDisk(k.index, fmt.Sprintf("reopening it in %v", (k.backoff.notBefore-k.now()).Round(time.Second)), false)
			continue
		}
		if err == nil {
			if err = k.reopen(ctx); err == nil {
				k.backoff.recovered(k.now())
				k.said = ""
				k.noteReason(nil)
				k.trimEnds()
				set.config.Logger.Info("disk is back online", "directory", k.logs)
				return
			}
			cause := err
			if errors.Is(err, engine.ErrDiskOutdated) && set.canReject(k.index) {
				err = k.reject(needsAccept(err, set.disks[k.index].path))
			} else if errors.Is(err, engine.ErrDiskOutdated) || errors.Is(err, engine.ErrDuplicateLog) || errors.Is(err, engine.ErrNewerFormat) {
				err = fmt.Errorf("%w; mount the right disk or, to use this one, %w", err, errNeedsRestart)
			}
			if ctx.Err() != nil {
				return
			}
			set.engine.FailDisk(k.index, cause)
			k.backoff.failed(k.now())
			closed = k.close(ctx) == nil
			k.explain(err)
			for !k.backoff.due(k.now()) && tick(ctx) {
				_ = k.identify() // notices an unmount
			}
			continue
		}
		k.explain(err)
	}
}

// obstacle returns why the disk cannot be reopened whatever its device does, or nil.
func (k *diskKeeper) obstacle() error {
	set := k.set
	switch {
	case set.metadataFailure.Load() != nil:
		return fmt.Errorf("the disk with the metadata has failed; %w", errNeedsRestart)
	case len(k.status().Shards) == 0:
		return fmt.Errorf("it is not in log.dirs; list it and %w", errNeedsRestart)
	case !canDropCache:
		return fmt.Errorf("this system cannot discard cached pages; remount the disk and %w", errNeedsRestart)
	}
	return nil
}

// explain publishes why the disk stays offline, and logs each new reason.
func (k *diskKeeper) explain(err error) {
	err = withDivergence(err, k.diverged)
	k.noteReason(err)
	k.set.engine.ExplainDisk(k.index, "cannot reopen it: "+err.Error(), errors.Is(err, errNeedsRestart))
	if err.Error() != k.said {
		k.said = err.Error()
		k.set.config.Logger.Warn("cannot reopen an offline disk", "directory", k.logs, "error", err)
	}
}

// close leaves nothing open on the disk.
func (k *diskKeeper) close(ctx context.Context) error {
	set := k.set
	if err := k.broker.CloseDisk(ctx, k.index); err != nil || !set.labelled {
		return err
	}
	set.locations.setReturning(k.index, false)
	if lock := set.locks[k.index].Swap(nil); lock != nil {
		_ = lock.Release() // a failed device may report an error; the lock is gone anyway
	}
	return nil
}

// check returns nil if the directory has the right disk and that takes writes. It changes nothing on the disk.
func (k *diskKeeper) check() error {
	if err := k.identify(); err != nil {
		return err
	}
	return probeWrite(k.logs)
}

func (k *diskKeeper) identify() error {
	err := k.set.identifyReturnedDisk(k.index)
	if errors.Is(err, errNotMounted) {
		k.backoff.unmounted(k.now())
	} else if errors.Is(err, errOlderLabel) {
		return k.reject(err)
	}
	return err
}

// reopen takes the steps of a startup for one disk, in their order.
func (k *diskKeeper) reopen(ctx context.Context) error {
	set := k.set
	if err := set.lockReturnedDisk(k.index); err != nil {
		return err
	}
	if err := dropCache(k.logs); err != nil {
		return fmt.Errorf("discarding cached pages: %w", err)
	}
	options := engine.DiskOptions{SyncEachFile: !set.checkFileSystem(k.logs).SyncfsDurable, FileSystem: fileSystemOf(k.logs)}
	if err := set.engine.ReopenDisk(ctx, k.index, options); err != nil {
		return err
	}
	set.engine.ExplainDisk(k.index, "it is being recovered", false)
	if err := set.settleReturnedDisk(k.index); err != nil {
		return err
	}
	restart, err := k.broker.RecoverDisk(ctx, k.index)
	if err != nil {
		return err
	}
	if err := set.labelReturnedDisk(k.index); err != nil {
		return err
	}
	set.engine.ExplainDisk(k.index, "it is recovered, and waits for the metadata quorum", false)
	return k.broker.AdmitDisk(ctx, k.index, restart)
}

// reopensByItself reports whether a disk that is offline or has a write failure needs nothing but a working device.
func (set *diskSet) reopensByItself(d engine.DiskStatus) bool {
	return (d.Err != nil || d.WriteFailed) && canDropCache && !d.NeedsRestart
}

const (
	// The pause before a disk is reopened triples from reopenPauseMin to reopenPauseMax, until the disk has worked for reopenStableAfter.
	reopenPauseMin, reopenPauseMax = 2 * time.Second, 5 * time.Minute
	reopenStableAfter              = 15 * time.Minute
	// remountPauseMax bounds the pause for a disk that was unmounted, and so has probably been repaired.
	remountPauseMax = 20 * time.Second
)

// reopenBackoff spaces the attempts to reopen one disk. Each recovery of a flapping device moves leaderships, and that of a
// disk with one failing log interrupts its other logs. Times are monotonic.
type reopenBackoff struct {
	pause, notBefore time.Duration
	online           bool
	onlineSince      time.Duration
}

// failed takes a failure of the disk, or of an attempt to reopen it.
func (b *reopenBackoff) failed(now time.Duration) {
	if b.online && now-b.onlineSince >= reopenStableAfter {
		b.pause = 0
	}
	b.online, b.pause = false, min(max(3*b.pause, reopenPauseMin), reopenPauseMax)
	b.notBefore = now + b.pause
}

func (b *reopenBackoff) recovered(now time.Duration) { b.online, b.onlineSince = true, now }

func (b *reopenBackoff) unmounted(now time.Duration) {
	b.notBefore = min(b.notBefore, now+remountPauseMax)
}

func (b *reopenBackoff) due(now time.Duration) bool { return now >= b.notBefore }
