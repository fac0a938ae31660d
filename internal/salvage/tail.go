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

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

// tailsName is the directory, next to the logs, in which torn tails wait until the metadata says whose they are.
const tailsName = "salvage.tails"

// KeepTail durably copies the intact batches of a torn tail, if it has any. It needs no Store, which starts after the engine.
func KeepTail(tail engine.TornTail) error {
	root := filepath.Join(filepath.Dir(tail.Directory), tailsName)
	kept := filepath.Join(root, fmt.Sprintf("%s-%d", tail.Log, tail.Offset))
	if _, err := os.Stat(kept); err == nil { // an interrupted recovery made it, and may have erased a part since
		return syncDirectory(root)
	}
	w := &staging{directory: kept + stagingSuffix, bytesMax: math.MaxInt64}
	err := os.RemoveAll(w.directory)
	write := func(batch record.Batch, _ int64) error {
		if w.bytes == 0 {
			if err := os.MkdirAll(w.directory, 0o755); err != nil {
				return err
			}
		}
		return w.write(batch)
	}
	for i := 0; err == nil && i < len(tail.Files); i++ {
		start, limit := place{tail.Offset, tail.Position}, int64(math.MaxInt64)
		if i > 0 {
			base, _, _, _ := segment.ParsePassName(tail.Files[i])
			start = place{Offset: base}
		}
		if i+1 < len(tail.Files) {
			limit, _, _, _ = segment.ParsePassName(tail.Files[i+1])
		}
		err = scanFile(filepath.Join(tail.Directory, tail.Files[i]), start, limit, write)
	}
	if err = errors.Join(err, w.closeFile()); err == nil && w.bytes > 0 {
		if err = errors.Join(syncDirectory(w.directory), syncDirectory(filepath.Dir(root))); err == nil {
			err = renameDurably(w.directory, kept)
		}
	}
	return errors.Join(err, os.RemoveAll(w.directory))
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
	for disk, condition := range s.options.Disks() {
		if condition.Offline || !s.disks[disk].listed {
			continue
		}
		root := filepath.Join(condition.Directory, tailsName)
		names, err := os.ReadDir(root)
		if !errors.Is(err, fs.ErrNotExist) {
			s.logFailure(err)
		}
		for _, name := range names {
			var log meta.LogID
			id, _, _ := strings.Cut(name.Name(), "-")
			if strings.HasSuffix(name.Name(), stagingSuffix) || log.UnmarshalText([]byte(id)) != nil {
				continue
			}
			request, verdict := judge(log)
			if found, err := HasFiles(filepath.Join(condition.Directory, id)); verdict != TailUndecided || !found && err == nil {
				request.Log = log
				s.logFailure(s.settleTail(ctx, disk, filepath.Join(root, name.Name()), request, verdict))
			}
		}
	}
}

func (s *Store) settleTail(ctx context.Context, disk int, directory string, request Request, verdict TailVerdict) error {
	source, err := NewSource(directory, nil)
	if err == nil && verdict == TailSetAside && len(source.segments) > 0 {
		request.From, request.Reason, request.Accepted = source.segments[0].base, ReasonTornTail, true
		_, err = s.Add(ctx, disk, request, source)
	}
	if err != nil {
		return err
	}
	return discard(directory)
}
