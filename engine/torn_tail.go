package engine

import "path/filepath"

// TornTail is the part of a log after an incomplete batch, which recovery is about to erase. Usually a crash has
// interrupted its write. But corruption can look the same, and then its records may have been acknowledged.
type TornTail struct {
	Log LogID
	// Directory has the log's files, and Files names those of the tail, in order.
	Directory string
	Files     []string
	// The incomplete batch has this offset, and this position in the first file.
	Offset, Position int64
}

// keepTail calls Options.KeepTail for what follows end. A failure does not keep the log offline.
func (r *recovery) keepTail(j *job, end mark, later []*segmentFile) error {
	l, s := r.log, r.log.shard
	if r.torn = false; s.options.KeepTail == nil {
		return nil
	}
	tail := TornTail{Log: l.id, Directory: filepath.Join(s.volume.options.Directory, l.directory), Files: []string{end.segment.name}, Offset: end.offset, Position: end.position}
	for _, f := range later {
		tail.Files = append(tail.Files, f.name)
	}
	err := j.offload(func() error { return s.options.KeepTail(tail) })
	if err != nil && !isClosed(err) {
		s.logger.Error("cannot keep the records after an incomplete batch; erasing them", "log", l.label, "from", end.offset, "error", err)
		return nil
	}
	return err
}
