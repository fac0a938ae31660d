package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/server/internal/nodedir"
)

// A disk that returns while the broker runs may be an older copy with a current label. The engine notices, because it
// knows where each log ended. Two files make that verdict outlast a restart (see docs/internals/format/disks.md):
//
//   - nodedir.Rejected, on the copy, keeps it offline without opening its logs. The right disk has no mark, and so needs
//     no command.
//   - The file of ends, in the metadata directory, lets a startup recognize any other copy that lacks records.

var (
	errOlderLabel = errors.New("it was restored from an older copy")
	errRejected   = errors.New("it was rejected as an older copy")
)

// isOlderCopy reports whether err says that using a disk may lose acknowledged records.
func isOlderCopy(err error) bool {
	return errors.Is(err, errOlderLabel) || errors.Is(err, errRejected) || errors.Is(err, errMayBeOlder) || errors.Is(err, engine.ErrDiskOutdated)
}

// olderCopyError is the reason why the disk at path is an older copy, with the remedy.
type olderCopyError struct {
	cause error
	path  string
	// diverged says that an older copy was online, so that every copy may lack records.
	diverged bool
}

func (e olderCopyError) Unwrap() []error { return []error{e.cause, errNeedsRestart} }

// mountAdvice is the part of a remedy that precedes the advice to accept an older copy.
func mountAdvice(diverged bool) string {
	if diverged {
		return "two copies of the disk were in use, so mount the one to keep and"
	}
	return "mount the right disk or"
}

func (e olderCopyError) Error() string {
	return fmt.Sprintf("%v; %s, to lose the newer records that no other replica has, run %s and %v", e.cause, mountAdvice(e.diverged), adminwire.Run("disk", "accept", e.path), errNeedsRestart)
}

func needsAccept(cause error, path string) error { return olderCopyError{cause: cause, path: path} }

// withDivergence corrects the remedy of a result of needsAccept, and returns other errors as they are.
func withDivergence(err error, diverged bool) error {
	if older, ok := err.(olderCopyError); ok && diverged {
		older.diverged = true
		return older
	}
	return err
}

func isDiverged(err error) bool {
	var older olderCopyError
	return errors.As(err, &older) && older.diverged
}

// canReject is false for the metadata directory, which cannot be swapped while the broker runs or be offline at startup.
func (set *diskSet) canReject(index int) bool { return !set.disks[index].metadata }

// reject makes the verdict on an older copy last beyond a restart, and returns cause with any failure to do so.
func (k *diskKeeper) reject(cause error) error {
	cause = withDivergence(cause, k.diverged)
	err := k.saveEnds()
	if markErr := markRejected(k.set.disks[k.index].path, k.set.diskLock(k.index)); err != nil && markErr != nil {
		return fmt.Errorf("%w (a restart may accept this copy, because that cannot be recorded: %w)", cause, err)
	}
	return cause
}

// markRejected writes only to the directory that has lock, whatever is mounted at path meanwhile.
func markRejected(path string, lock *nodedir.Dir) error {
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close()
	if !lock.Mounted() {
		return errNotMounted
	}
	if err := root.WriteFile(nodedir.Rejected, nil, 0o600); err != nil {
		return err
	}
	return nodedir.Sync(path)
}

// checkLateLogs takes the disk offline if a log that could not be compared when it returned has turned out to be older.
func (k *diskKeeper) checkLateLogs() {
	set := k.set
	err := set.engine.OutdatedLog(k.index)
	if err == nil {
		k.trimEnds()
		return
	}
	if set.canReject(k.index) {
		k.diverged = true
		err = k.reject(needsAccept(err, set.disks[k.index].path))
	}
	k.noteReason(err)
	set.engine.SuspendDisk(k.index, err)
}

// noteReason records why the disk is offline, or nil.
func (k *diskKeeper) noteReason(err error) { k.set.offlineReasons.Store(k.index, err) }

func (set *diskSet) offlineReason(index int) error {
	stored, _ := set.offlineReasons.Load(index)
	err, _ := stored.(error)
	return err
}

const (
	endsHeader   = "ringlog ends 1\n"
	divergedLine = "diverged\n"
)

type diskEnds map[engine.LogID]engine.LogEnd

func endsName(disk engine.DiskID) string { return nodedir.EndsPrefix + disk.String() }

func (ends diskEnds) text(diverged bool) string {
	var lines []string
	for id, end := range ends {
		lines = append(lines, fmt.Sprintf("%x %d %d\n", id[:], end.Generation, end.Offset))
	}
	if slices.Sort(lines); diverged {
		lines = append(lines, divergedLine)
	}
	return endsHeader + strings.Join(lines, "")
}

func readEnds(path string) (ends diskEnds, diverged bool, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, false, err
	}
	lines, ok := strings.CutPrefix(string(text), endsHeader)
	if !ok {
		return nil, false, fmt.Errorf("%s is damaged or has a newer format", path)
	}
	lines, diverged = strings.CutSuffix(lines, divergedLine)
	ends = diskEnds{}
	for line := range strings.Lines(lines) {
		name, id, end := "", engine.LogID{}, engine.LogEnd{}
		if _, err := fmt.Sscanf(line, "%s %d %d\n", &name, &end.Generation, &end.Offset); err != nil || !parseID(id[:], name) {
			return nil, false, fmt.Errorf("%s is damaged", path)
		}
		ends[id] = end
	}
	return ends, diverged, nil
}

// loadEnds applies the recorded ends to the plan for the listed directories. It writes nothing.
func (plan *diskPlan) loadEnds(metadataDir string, listed []probe) error {
	for i, p := range listed {
		d := &plan.disks[i]
		ends, diverged, err := readEnds(filepath.Join(metadataDir, endsName(d.id)))
		switch {
		case errors.Is(err, fs.ErrNotExist) || d.metadata:
		case p.accepted && d.err == nil:
			d.copy = cmp.Or(d.copy, copyOlder)
		case err != nil:
			return fmt.Errorf("server: cannot tell whether %s is an older copy: %w; delete that file to use the disk as it is", d.path, err)
		case d.copy == copyUnproven:
			d.ends, d.copy, d.err = &ends, copyComplete, needsAccept(errMayBeOlder, d.path)
		case d.restored():
			d.ends, d.copy, d.err = &ends, copyComplete, needsAccept(errRejected, d.path)
		default:
			d.ends = &ends
		}
		d.diverged, d.err = diverged, withDivergence(d.err, diverged)
	}
	return nil
}

// expectEnds passes the recorded ends to the engine before any log is opened, except for logs that were deleted or moved since.
func (set *diskSet) expectEnds() error {
	for i, status := range set.engine.Disks() {
		if set.disks[i].ends == nil {
			continue
		}
		replicas := set.replicaCounts(set.quorum.Image())
		for id, end := range *set.disks[i].ends {
			switch at, found := set.engine.DiskOf(id); {
			case replicas[id] == 0 || found && at != i:
			case !found && status.Err == nil:
				return set.rejectAtStartup(i, fmt.Errorf("the log %s is missing", id))
			default:
				set.engine.ExpectEnd(i, id, end)
			}
		}
	}
	return nil
}

// checkEnds runs after startup has opened the logs, and before any takes a record.
func (set *diskSet) checkEnds() error {
	for i := range set.engine.Disks() {
		if err := set.engine.OutdatedLog(i); err != nil {
			return set.rejectAtStartup(i, err)
		}
	}
	return nil
}

func (set *diskSet) rejectAtStartup(index int, cause error) error {
	path := set.disks[index].path
	err := fmt.Errorf("server: cannot use %s: %w", path, olderCopyError{fmt.Errorf("%w: %w", errRejected, cause), path, set.disks[index].diverged})
	if markErr := markRejected(path, set.diskLock(index)); markErr != nil {
		return errors.Join(err, markErr)
	}
	return fmt.Errorf("%w; a restart alone leaves the disk offline", err)
}

func (set *diskSet) forgetEnds(disk engine.DiskID) error {
	err := set.metadata.Write(func(dir string) error { return os.Remove(filepath.Join(dir, endsName(disk))) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, nodedir.Sync(set.config.DataDir))
}

func (k *diskKeeper) saveEnds() error {
	set := k.set
	text := diskEnds(set.engine.ExpectedEnds(k.index)).text(k.diverged)
	if text == k.savedEnds {
		return nil
	}
	if !set.metadata.Mounted() {
		return errDirectoryGone
	}
	err := nodedir.ReplaceFile(set.config.DataDir, endsName(set.disks[k.index].id), text)
	if err == nil {
		k.savedEnds = text
	}
	return err
}

// trimEnds drops the recorded ends that an online disk has been found to have. The next call repeats what fails.
func (k *diskKeeper) trimEnds() {
	switch set := k.set; {
	case k.savedEnds == "" || k.status().Err != nil:
	case len(set.engine.ExpectedEnds(k.index)) > 0:
		_ = k.saveEnds()
	case set.forgetEnds(set.disks[k.index].id) == nil:
		k.savedEnds, k.diverged = "", false
	}
}
