package salvage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
	"ringlog/internal/base/fsinfo"
	"ringlog/record"
)

// stagingMax is how many entries are written to one disk at a time.
const stagingMax = 4

var (
	errTooLarge = fmt.Errorf("%w: they exceed ringlog.salvage.max.bytes", errNoRoom)
	errDiskFull = fmt.Errorf("%w: the disk is nearly full", errNoRoom)
)

// staging is the directory of an entry that is being written.
type staging struct {
	directory    string
	bytesMax     int64
	freeBytesMin int64
	// cancel abandons it. done is closed once it is published or removed.
	cancel context.CancelCauseFunc
	done   chan struct{}
	// sharing says that it takes over the files of its log, so that abandoning it frees nothing.
	sharing atomic.Bool

	bytes, checkAt int64
	file           *os.File
	out            *bufio.Writer
	next           int64 // the offset that continues file
}

// stage calls fill with a new directory on a disk, and removes the directory unless fill has renamed it.
func (s *Store) stage(ctx context.Context, disk int, fill func(context.Context, *staging) error) error {
	d, condition := s.disks[disk], s.options.Disks()[disk]
	if condition.Offline || !d.listed.Load() {
		return fmt.Errorf("%w: %s", ErrUnavailable, d.directory)
	}
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	w := &staging{bytesMax: s.options.Limits().Bytes, freeBytesMin: condition.FreeBytesMin, cancel: cancel, done: make(chan struct{})}
	d.holders.Add(1)
	defer d.release()
	s.mu.Lock()
	d.staging = append(d.staging, w)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		d.staging = slices.DeleteFunc(d.staging, func(other *staging) bool { return other == w })
		cancel(nil)
		close(w.done)
	}()
	var err error
	if w.directory, err = os.MkdirTemp(d.directory, "*"+stagingSuffix); err == nil {
		err = fill(ctx, w)
		if w.file != nil {
			_ = w.file.Close() // fill has failed
		}
		_ = datadir.RemoveAll(w.directory) // else the next startup does
	}
	if datadir.IsFull(err) {
		return errDiskFull
	}
	return err
}

// copy stores the batches of source from offset from on. With link set, sealed segments become hard links, which need
// no space. That is safe only if the log is deleted next: the engine overwrites the segments that it recycles.
func (w *staging) copy(ctx context.Context, source *Source, from int64, link bool) error {
	for _, f := range source.segments {
		if !link || f.sealedEnd == 0 || f.base < from || f.sealedEnd > source.limit {
			continue
		}
		if err := source.each(ctx, from, f.base, w.write); err != nil {
			return err
		}
		from = f.base
		path := filepath.Join(source.directory, f.name)
		if info, err := os.Stat(path); err == nil && os.Link(path, w.path(f.base)) == nil { // else the next round copies it
			if from, w.bytes = f.sealedEnd, w.bytes+info.Size(); w.bytes > w.bytesMax {
				return errTooLarge
			}
		}
	}
	if err := source.each(ctx, from, source.limit, w.write); err != nil {
		return err
	}
	return w.closeFile()
}

// share is copy for a log that is deleted next and has no room for a copy. It links every segment that has records from
// offset from on, and writes only those that the files lack, into the space that logs leave free. No size limit applies.
func (w *staging) share(ctx context.Context, source *Source, from int64) error {
	w.sharing.Store(true)
	w.bytesMax, w.freeBytesMin = math.MaxInt64, 0
	for _, f := range source.segments {
		path := filepath.Join(source.directory, f.name)
		end, err := f.end(ctx, path)
		if err != nil {
			return err
		}
		if end <= max(from, f.base) || end > source.limit {
			continue
		}
		if err := source.each(ctx, from, f.base, w.write); err != nil {
			return err
		}
		from = max(from, f.base)
		switch err := linkDurably(path, w.path(f.base)); {
		case err == nil:
			from = end
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%w, and the log's files cannot be linked: %w", errNoRoom, err)
		}
	}
	if err := source.each(ctx, from, source.limit, w.write); err != nil {
		return err
	}
	return w.closeFile()
}

// end returns the end offset of a sealed segment, and otherwise that of the file's first unbroken run of batches.
func (f sourceSegment) end(ctx context.Context, path string) (int64, error) {
	if f.sealedEnd > 0 {
		return f.sealedEnd, nil
	}
	end := f.base
	err := scanFile(path, place{Offset: end}, math.MaxInt64, func(batch record.Batch, _ int64) error {
		if batch.BaseOffset() != end {
			return errStop
		}
		end = batch.LastOffset() + 1
		return context.Cause(ctx)
	})
	if errors.Is(err, errStop) {
		err = nil
	}
	return end, err
}

// linkDurably fsyncs the file's content, but not its new name.
func linkDurably(from, to string) error {
	if err := os.Link(from, to); err != nil {
		return err
	}
	file, err := os.Open(to)
	if err != nil {
		return err
	}
	return syncAndClose(file, nil)
}

func (w *staging) path(base int64) string {
	return filepath.Join(w.directory, segment.FileName(base, segment.LogSuffix))
}

// write appends a batch. Offsets within a file are contiguous, so a gap starts a new one.
func (w *staging) write(batch record.Batch) (err error) {
	if w.bytes += int64(len(batch)); w.bytes > w.bytesMax {
		return errTooLarge
	}
	if w.bytes >= w.checkAt {
		w.checkAt = w.bytes + readBytes
		need := w.freeBytesMin + plan.PrepareStepMin + readBytes + int64(len(batch))
		if info, err := fsinfo.Of(w.directory); err == nil && info.TotalBytes > 0 && info.FreeBytes < need {
			return errDiskFull
		}
	}
	if w.file == nil || batch.BaseOffset() != w.next {
		if err := w.closeFile(); err != nil {
			return err
		}
		if w.file, err = os.OpenFile(w.path(batch.BaseOffset()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640); err != nil {
			return err
		}
		w.out = bufio.NewWriterSize(w.file, readBytes)
	}
	w.next = batch.LastOffset() + 1
	_, err = w.out.Write(batch)
	return err
}

func (w *staging) closeFile() error {
	file := w.file
	if w.file = nil; file == nil {
		return nil
	}
	return syncAndClose(file, w.out.Flush())
}
