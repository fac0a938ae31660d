package engine

import (
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
	"ringlog/internal/base/badblocks"
)

// explainUnreadable adds the remedy to a read error of recovery. Such a block never counts as a torn write: the recorded
// durable end lags the acknowledgements, so only the operator may give it up.
func explainUnreadable(err error) error {
	if op, ok := errors.AsType[*disk.OperationError](err); ok && op.Kind == disk.Read && badblocks.IsReadError(op.Err) {
		return fmt.Errorf("%w; if the device works, stop the broker and run ringlog disk repair on the data directory", err)
	}
	return err
}

// condemnZeroed marks the logs whose last batches may have been in zeroed blocks, which look like writes that never
// happened. Only a clean shutdown records where a log must end.
func (m *journalReplay) condemnZeroed() {
	if !m.boot.zeroed {
		return
	}
	crashed := slices.ContainsFunc(m.boot.checkpoints, func(c bootCheckpoint) bool { return c.content.NeedsJournal() })
	k := &m.shard.checkpointer
	for _, id := range m.boot.logs {
		if i, known := k.find(id); crashed || !known || !forbidsWrites(&k.loaded[i]) {
			m.of(id).problem = &segment.CorruptError{File: id.String(), Reason: "blocks that ringlog disk repair gave up may have held the log's last batches"}
		}
	}
}

// reportZeroed removes the mark of package badblocks. REQUIRES: the checkpoints have given up the old frames.
func (b *boot) reportZeroed(j *job) error {
	if !b.zeroed {
		return nil
	}
	j.shard.logger.Warn("recovered without the blocks that ringlog disk repair gave up: acknowledged records may be missing", "directory", b.volume.options.Directory)
	return b.removeFiles(j, []string{badblocks.MarkName})
}
