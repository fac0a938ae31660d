package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/internal/base/features"
	"ringlog/internal/cluster/rpc"
	"ringlog/meta"
)

// removalWait is how long the removal of a broker waits for it to delete its former replicas, or to set them aside.
const removalWait = 5 * time.Second

func (b *Broker) serveSalvageCounts(context.Context, struct{}) (features.SalvageCounts, error) {
	return b.Salvage().Counts(), nil
}

// checkNoSalvage rejects the removal of a running broker that has unresolved salvage, which nobody could reach afterwards.
func (b *Broker) checkNoSalvage(ctx context.Context, id int32) error {
	hasFiles := func(t *meta.Tombstone) bool { return slices.Contains(t.Brokers, id) }
	for timeout, waiting := time.After(removalWait), true; waiting; {
		image, replaced := b.WatchImage()
		if !slices.Contains(unfenced(image), id) {
			return nil
		}
		if !slices.ContainsFunc(image.Tombstones(), hasFiles) {
			break
		}
		select {
		case <-replaced:
		case <-timeout: // the logs on an offline disk are never deleted
			waiting = false
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch counts, err := b.calls.salvageCounts.Call(ctx, id, struct{}{}); {
	case errors.Is(err, rpc.ErrFenced), errors.Is(err, rpc.ErrUnsupported):
	case err != nil:
		return fmt.Errorf("%w: cannot check the salvage of broker %d; try again: %v", meta.ErrInvalidRequest, id, err)
	case counts.Unresolved.Entries+counts.Held > 0:
		return fmt.Errorf("%w: broker %d has records that were set aside; replay or drop them first, see ringlog salvage list", meta.ErrInvalidRequest, id)
	}
	return nil
}
