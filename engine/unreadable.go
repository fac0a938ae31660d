package engine

import (
	"errors"
	"fmt"

	"ringlog/engine/disk"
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

// reportZeroed removes the mark of package badblocks. REQUIRES: the checkpoints have given up the old frames.
func (b *boot) reportZeroed(j *job) error {
	if !b.zeroed {
		return nil
	}
	j.shard.logger.Warn("recovered without the blocks that ringlog disk repair gave up: acknowledged records may be missing", "directory", b.volume.options.Directory)
	return b.removeFiles(j, []string{badblocks.MarkName})
}
