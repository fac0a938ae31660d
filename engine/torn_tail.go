package engine

import (
	"errors"
	"fmt"
	"path/filepath"

	"ringlog/engine/plan"
	"ringlog/record"
)

// TornTail is the part of a log after its end, which recovery is about to erase. Usually it is empty, or a crash has
// interrupted its write. But corruption can look like either, and then its records may have been acknowledged.
type TornTail struct {
	Log LogID
	// Directory has the log's files, and Files names those of the tail, in order.
	Directory string
	Files     []string
	// The log ends at this offset, and at this position in the first file. No write to that file has passed Limit.
	Offset, Position, Limit int64
	// Batches is set instead of Files for a tail in the commit journal. They are intact, and their offsets ascend.
	Batches []record.Batch
	// Restored says that Files are no tail, but whole segments that were put back below the start of a rebuilt log.
	Restored bool
	// Accepted says that Engine.AcceptEnd gives the tail up. Some of Files may be lost.
	Accepted bool
	// Interrupted says that a crash alone explains the tail: recovery has found no sign of corruption or of a lost file.
	Interrupted bool
}

var errTailNotKept = errors.New("cannot keep the records that follow the log's end; free space on the disk or repair it")

// keepTail calls Options.KeepTail for what follows end, up to the position limit, and for the later segments.
func (r *recovery) keepTail(j *job, end mark, limit int64, later []*segmentFile) error {
	l, s := r.log, r.log.shard
	if limit = plan.RoundUp(limit); s.options.KeepTail == nil || end.position >= limit && len(later) == 0 {
		return nil
	}
	tail := TornTail{Log: l.id, Directory: filepath.Join(s.volume.options.Directory, l.directory), Files: []string{end.segment.name},
		Offset: end.offset, Position: end.position, Limit: limit, Interrupted: r.interrupted()}
	for _, f := range later {
		tail.Files = append(tail.Files, f.name)
	}
	return s.keepTail(j, tail)
}

// interrupted is TornTail.Interrupted for a tail in the segments.
func (r *recovery) interrupted() bool {
	switch s := r.log.shard; {
	case r.logReplay != nil:
		return r.logReplay.interrupted()
	case s.journal.enabled():
		return s.engine.recovered.Witnessed
	default:
		return r.hasCheckpoint
	}
}

func (s *shard) keepTail(j *job, tail TornTail) error {
	err := j.offload(func() error { return s.options.KeepTail(tail) })
	if err != nil && !isClosed(err) {
		return fmt.Errorf("offset %d: %w: %w", tail.Offset, errTailNotKept, err)
	}
	return err
}

// postponesTail reports whether err only keeps a replay of the journal from erasing the tail. The replay then goes on and
// leaves that to the opening of the log: a failed one must spill its entries, which fails the startup on a full disk.
func (r *recovery) postponesTail(err error) bool {
	if r.logReplay == nil || !errors.Is(err, errTailNotKept) {
		return false
	}
	r.logReplay.tailStays = true
	return true
}

// writtenLimit is the position in the active segment that no write has passed.
func (r *recovery) writtenLimit() int64 {
	f := r.log.active
	if r.hasCheckpoint && r.checkpoint.Segment == f.BaseOffset {
		return min(f.prepared, r.checkpoint.Limit)
	}
	return f.prepared
}
