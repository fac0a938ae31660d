package salvage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/record"
)

// tailsName is the directory, next to the logs, in which torn tails wait until the metadata says whose they are.
const tailsName = "salvage.tails"

// restoredMark is in the names of copies that are segments which were put back. They are never discarded.
const restoredMark = "-restored"

// interruptedMark is in the names of copies that a crash alone explains.
const interruptedMark = "-interrupted"

// KeepTail durably copies the intact batches of a torn tail, if it has any. It needs no Store, which starts after the engine.
func KeepTail(tail engine.TornTail) error {
	root := filepath.Join(filepath.Dir(tail.Directory), tailsName)
	name := fmt.Sprintf("%s-%d", tail.Log, tail.Offset)
	if tail.Restored {
		// Linking fails for files of another owner, which are then copied.
		if name += restoredMark; keepRestored(tail, filepath.Join(root, name)) == nil {
			return nil
		}
	} else if tail.Interrupted {
		name += interruptedMark
	}
	kept, copied, err := earlierTails(filepath.Join(root, name))
	if err == nil && len(copied) > 0 {
		err = datadir.Sync(root)
	}
	if err != nil {
		return err
	}
	w := &staging{directory: kept + stagingSuffix, bytesMax: math.MaxInt64, checkAt: math.MaxInt64} // it may take the last free byte
	err = datadir.RemoveAll(w.directory)
	write := func(batch record.Batch, _ int64) error {
		if copied[headerOf(batch)] {
			return nil
		}
		if w.bytes == 0 {
			if err := os.MkdirAll(w.directory, 0o750); err != nil {
				return err
			}
		}
		return w.write(batch)
	}
	for i := 0; err == nil && i < len(tail.Batches); i++ {
		err = write(tail.Batches[i], 0)
	}
	for i := 0; err == nil && i < len(tail.Files); i++ {
		path, start := filepath.Join(tail.Directory, tail.Files[i]), place{tail.Offset, tail.Position}
		size, limit := tail.Limit, int64(math.MaxInt64)
		base, _, _, _ := segment.ParsePassName(tail.Files[i])
		if i > 0 {
			start, size = place{Offset: base}, math.MaxInt64
		}
		if i+1 < len(tail.Files) {
			limit, _, _, _ = segment.ParsePassName(tail.Files[i+1])
		}
		size = overwrittenEnd(path, base, start.Position, writtenEnd(path, start.Position, size))
		err = scanPrefix(path, size, start, limit, write)
	}
	if err = errors.Join(err, w.closeFile()); err == nil && w.bytes > 0 {
		if err = errors.Join(datadir.Sync(w.directory), datadir.Sync(filepath.Dir(root))); err == nil {
			err = renameDurably(w.directory, kept)
		}
	}
	return errors.Join(err, datadir.RemoveAll(w.directory))
}

// keepRestored links the files, because they can be larger than the free space.
func keepRestored(tail engine.TornTail, name string) error {
	kept := name
	for n := 1; ; n++ {
		if found, err := HasFiles(kept); err != nil {
			return err
		} else if !found {
			break
		}
		kept = fmt.Sprintf("%s-%d", name, n)
	}
	staged := kept + stagingSuffix
	err := errors.Join(datadir.RemoveAll(staged), os.MkdirAll(staged, 0o750))
	for i := 0; err == nil && i < len(tail.Files); i++ {
		err = os.Link(filepath.Join(tail.Directory, tail.Files[i]), filepath.Join(staged, tail.Files[i]))
	}
	if err == nil {
		err = errors.Join(datadir.Sync(staged), datadir.Sync(filepath.Dir(tail.Directory)))
	}
	if err == nil {
		err = renameDurably(staged, kept)
	}
	return errors.Join(err, datadir.RemoveAll(staged))
}

type batchHeader [record.HeaderBytes]byte

func headerOf(batch record.Batch) batchHeader { return batchHeader(batch[:record.HeaderBytes]) }

// earlierTails returns an unused directory name that begins with name, and the batches in the used ones. Those are from an
// interrupted recovery, which may have erased a part since, or from an earlier crash at the same offset.
func earlierTails(name string) (unused string, copied map[batchHeader]bool, err error) {
	unused, copied = name, make(map[batchHeader]bool)
	for n := 1; ; n++ {
		files, err := listSegments(unused)
		if err != nil || len(files) == 0 {
			return unused, copied, err
		}
		for _, f := range files {
			err := scanFile(filepath.Join(unused, f.name), place{Offset: f.base}, math.MaxInt64, func(batch record.Batch, _ int64) error {
				copied[headerOf(batch)] = true
				return nil
			})
			if err != nil {
				return "", nil, err
			}
		}
		unused = fmt.Sprintf("%s-%d", name, n)
	}
}

// writtenEnd returns a position up to to, after which a file has only holes. It spares the recovery of each log the
// reading of its preallocated space.
func writtenEnd(path string, from, to int64) int64 {
	file, err := os.Open(path)
	if err != nil {
		return to
	}
	defer file.Close()
	for from < to {
		data, err := file.Seek(from, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) || err == nil && data >= to {
			return from
		}
		if err == nil {
			from, err = file.Seek(data, unix.SEEK_HOLE)
		}
		if err != nil {
			break
		}
	}
	return to
}

// staleRunBytes is more than the copies of batches that the records of one batch are likely to hold.
const staleRunBytes = 2 << 20

// overwrittenEnd returns the position at which a recycled segment still has a long run of its former batches, or else to.
// No write has reached that run, so nothing after it was durable. base is the segment's offset.
func overwrittenEnd(path string, base, from, to int64) int64 {
	var run, end int64
	err := scanPrefix(path, to, place{max(base-math.MaxInt32, 0), from}, base, func(batch record.Batch, position int64) error {
		if position != end {
			run = position
		}
		if end = position + int64(len(batch)); end-run >= staleRunBytes {
			return errStop
		}
		return nil
	})
	if errors.Is(err, errStop) {
		return min(run, to)
	}
	return to
}

// TailVerdict is what becomes of a torn tail.
type TailVerdict uint8

// The verdicts.
const (
	TailUndecided TailVerdict = iota // it stays as long as its log
	TailDiscard
	TailSetAside
)

// SettleTails turns what KeepTail has copied into entries, or deletes it. judge names the partition of a log in the request.
func (s *Store) SettleTails(ctx context.Context, judge func(meta.LogID) (Request, TailVerdict)) {
	work := chores{}
	for disk, condition := range s.options.Disks() {
		if !condition.Offline && s.disks[disk].listed.Load() {
			work.add(disk, func() {
				s.forgetRemovedFiles(s.disks[disk])
				s.settleTailsOn(ctx, disk, judge)
			})
		}
	}
	work.run(s.settling)
}

func (s *Store) settleTailsOn(ctx context.Context, disk int, judge func(meta.LogID) (Request, TailVerdict)) {
	root := filepath.Join(s.disks[disk].directory, tailsName)
	names, err := os.ReadDir(root)
	if !errors.Is(err, fs.ErrNotExist) {
		s.logFailure(err)
	}
	for _, name := range names {
		var log meta.LogID
		id, _, _ := strings.Cut(name.Name(), "-")
		if ctx.Err() != nil || strings.HasSuffix(name.Name(), stagingSuffix) || log.UnmarshalText([]byte(id)) != nil {
			continue
		}
		request, verdict := judge(log)
		request.Log, request.Reason, request.Accepted = log, ReasonTornTail, true
		if strings.Contains(name.Name(), interruptedMark) {
			request.Reason = ReasonInterrupted
		}
		if strings.Contains(name.Name(), restoredMark) && request.TopicID != (meta.TopicID{}) {
			request.Reason, request.Accepted, request.Final, verdict = ReasonRestoredSegment, false, true, TailSetAside
		}
		if verdict != TailUndecided || !s.mayHaveLog(log) {
			s.logFailure(s.settleTail(ctx, disk, filepath.Join(root, name.Name()), request, verdict))
		}
	}
}

// mayHaveLog searches all disks, because a log can move away from its tail.
func (s *Store) mayHaveLog(log meta.LogID) bool {
	for _, disk := range s.options.Disks() {
		if disk.Offline {
			return true
		}
		if found, err := HasFiles(filepath.Join(disk.Directory, log.String())); found || err != nil {
			return true
		}
	}
	return false
}

func (s *Store) settleTail(ctx context.Context, disk int, directory string, request Request, verdict TailVerdict) error {
	source, err := NewSource(directory, nil)
	if err == nil && verdict == TailSetAside && len(source.segments) > 0 {
		request.From = source.segments[0].base
		_, err = s.Add(ctx, disk, request, source)
	}
	if err != nil {
		return err
	}
	return discard(directory)
}
