package server

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/base/fsinfo"
	"ringlog/server/internal/nodedir"
)

// A snapshot from shortly before a crash has the same label as its disk. So each directory has a file that records its own
// physical identity, which a copy contradicts. It is overwritten in place, which keeps its inode and works on a full disk.
// See docs/internals/format/disks.md.

const (
	mediumHeader = "ringlog medium 1\n"
)

// mediumState values have one length, so that one can be written over another.
type mediumState string

const (
	mediumServing mediumState = "serving"
	mediumStopped mediumState = "stopped"
	// mediumDoubted keeps the verdict on a provisional copy, whatever happens to the other directories.
	mediumDoubted mediumState = "doubted"
)

var errMayBeOlder = errors.New("it is a copy that may be older than the disk, whose last use did not end with a clean shutdown")

// foundMedium is what a ringlog.medium shows. Without evidence, it is neither original nor copied.
type foundMedium struct {
	state            mediumState
	original, copied bool
}

func (f foundMedium) copiedInUse() bool { return f.copied && f.state != mediumStopped }

func readMedium(dir string) (f foundMedium) {
	path := filepath.Join(dir, nodedir.Medium)
	text, _ := nodedir.ReadSmall(path)
	text, known := strings.CutPrefix(text, mediumHeader)
	if lines := strings.SplitN(text, "\n", 3); known && len(lines) == 3 {
		f.state = mediumState(lines[0])
		f.original, f.copied = fsinfo.Medium(lines[1]).Compare(fsinfo.MediumOf(path))
	}
	return f
}

// writeMedium sets the state. With mediumServing it also makes the directory the original.
func writeMedium(dir string, state mediumState) error {
	return nodedir.Overwrite(dir, nodedir.Medium, func(path string) string {
		text := mediumHeader + string(state) + "\n"
		if state == mediumServing {
			text += string(fsinfo.MediumOf(path)) + "\n"
		}
		return text
	})
}

// inheritMedium makes the target of a metadata move an original if the source is one, so that a missing disk withholds
// no more logs than without the move. A target with its own record keeps it. After a failure, startup is only more careful.
func inheritMedium(target, source string) {
	from := readMedium(source)
	if from.original && readMedium(target).state == "" && writeMedium(target, mediumServing) == nil {
		_ = writeMedium(target, from.state)
	}
}

// renewMedium follows a directory in use to other devices, as after pvmove. It leaves the state alone, which a shutdown
// may be writing. The next call repeats a write that fails.
func renewMedium(dir string, lock *nodedir.Dir) {
	const prefix = mediumHeader + string(mediumServing) + "\n"
	path := filepath.Join(dir, nodedir.Medium)
	text, _ := nodedir.ReadSmall(path)
	now := string(fsinfo.MediumOf(path)) + "\n"
	if recorded, serving := strings.CutPrefix(text, prefix); !serving || now == "\n" || strings.HasPrefix(recorded, now) {
		return
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer file.Close()
	if lock.Mounted() { // only now, so that the file is not on a copy that was mounted meanwhile
		_, _ = file.WriteAt([]byte(now), int64(len(prefix)))
		_ = file.Sync()
	}
}

func (k *diskKeeper) renewMedium() {
	set := k.set
	if lock := set.diskLock(k.index); lock != nil && !set.disks[k.index].provisional && k.status().Err == nil {
		renewMedium(set.disks[k.index].path, lock)
	}
}

// keepMetadataMedium does the same for the metadata directory, which may have no keeper.
func (set *diskSet) keepMetadataMedium(ctx context.Context) {
	for tick(ctx) {
		renewMedium(set.config.DataDir, set.metadata)
	}
}

func forgetMedium(dir string) error {
	if err := os.Remove(filepath.Join(dir, nodedir.Medium)); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, nodedir.Sync(dir))
	}
	return nil
}

// lastUsedByOlderRelease reports whether the directory's ringlog.medium is stale, because that release does not update it.
func (p *probe) lastUsedByOlderRelease() bool {
	return p.labelled() && p.label.variables == variablesUnknown
}

// findCopies marks the data disks that may be older although their labels are not, and reports the same for the metadata
// directory. If no directory is an original and none is missing, the whole node was restored.
func (m *diskMatch) findCopies() (metadataMayBeOlder bool) {
	metadata := m.read([]string{m.metadataDir})[0].medium
	anyOriginal, ranWithoutList := metadata.original || m.unlistedOriginal, false
	for i, p := range m.listed {
		if p.labelled() && p.medium.original {
			anyOriginal = true
			ranWithoutList = ranWithoutList || m.plan.disks[i].label == labelAhead && p.medium.state == mediumServing
		}
	}
	for i, p := range m.listed {
		if !anyOriginal && metadata.copiedInUse() && !p.labelled() && m.plan.disks[i].err != nil {
			anyOriginal, m.plan.possibleOriginal = true, p.path
		}
	}
	// A copy of a stopped disk also has the current run if the disk was full from then until a crash.
	crashed := metadata.original && metadata.state == mediumServing
	for i, p := range m.listed {
		d := &m.plan.disks[i]
		d.staleMedium = p.lastUsedByOlderRelease()
		judged := d.label == labelNew || d.restored() || d.err != nil
		if !p.medium.copied || d.metadata || judged {
			continue
		}
		if crashed || anyOriginal && p.medium.copiedInUse() || p.medium.state == mediumDoubted {
			d.copy = copyUnproven
		}
	}
	return anyOriginal && metadata.copiedInUse() || ranWithoutList && metadata.copied
}

// changeMedium applies change to the directory that has lock. A failure must not stop the broker.
func (set *diskSet) changeMedium(dir string, lock *nodedir.Dir, change func(dir string) error) {
	_, err := within(probeTimeout, func() (struct{}, error) {
		if !lock.Mounted() {
			return struct{}{}, nil
		}
		return struct{}{}, change(dir)
	})
	if err != nil {
		set.config.Logger.Warn("cannot record the physical identity of a directory", "directory", dir, "error", err)
	}
}

// changeMedia applies change to the directories in use. That with the metadata is last, because its state also counts for the others.
func (set *diskSet) changeMedia(change func(dir string) error) {
	for i, status := range set.engine.Disks() {
		if lock := set.diskLock(i); lock != nil && status.Err == nil && !set.disks[i].provisional {
			set.changeMedium(set.disks[i].path, lock, change)
		}
	}
	set.changeMedium(set.config.DataDir, set.metadata, change)
}

func setMedium(state mediumState) func(dir string) error {
	return func(dir string) error { return writeMedium(dir, state) }
}

// adoptMedia makes the directories in use the originals, before any of them takes a record.
func (set *diskSet) adoptMedia() {
	if set.found.interrupted && readMedium(set.config.DataDir).copiedInUse() {
		set.config.Logger.Warn("the node runs on a copy from a run that did not shut down: if later records are lost, reset the consumers that have read them", "directory", set.config.DataDir)
	}
	set.settleUnprovenCopies()
	set.changeMedia(func(dir string) error { // otherwise a crash could leave a restored node with both originals and copies
		if !readMedium(dir).copied {
			return nil
		}
		return forgetMedium(dir)
	})
	set.changeMedia(setMedium(mediumServing))
}

// settleUnprovenCopies records the doubt on provisional copies, and makes the disks that the others replace count as older.
func (set *diskSet) settleUnprovenCopies() {
	set.recording.Lock()
	defer set.recording.Unlock()
	for i, d := range set.disks {
		if d.copy == copyUnproven && d.provisional {
			set.changeMedium(d.path, set.diskLock(i), setMedium(mediumDoubted))
		}
	}
	if set.unprovenMetadata || slices.ContainsFunc(set.disks, func(d plannedDisk) bool { return d.copy == copyUnproven && !d.provisional }) {
		set.labelDisksInUse()
	}
}
