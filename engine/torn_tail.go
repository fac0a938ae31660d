package engine

import (
	"fmt"
	"path/filepath"

	"ringlog/engine/plan"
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
}

// keepTail calls Options.KeepTail for what follows end, up to the position limit, and for the later segments.
func (r *recovery) keepTail(j *job, end mark, limit int64, later []*segmentFile) error {
	l, s := r.log, r.log.shard
	if limit = plan.RoundUp(limit); s.options.KeepTail == nil || end.position >= limit && len(later) == 0 {
		return nil
	}
	tail := TornTail{Log: l.id, Directory: filepath.Join(s.volume.options.Directory, l.directory), Files: []string{end.segment.name},
		Offset: end.offset, Position: end.position, Limit: limit}
	for _, f := range later {
		tail.Files = append(tail.Files, f.name)
	}
	if err := j.offload(func() error { return s.options.KeepTail(tail) }); err != nil {
		return fmt.Errorf("cannot keep the records that follow the incomplete batch at offset %d; free space on the disk or repair it: %w", end.offset, err)
	}
	return nil
}
