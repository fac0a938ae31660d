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

// removalWait is how long one request to remove a broker waits for it to delete its former replicas, or to set them aside.
const removalWait = 5 * time.Second

func (b *Broker) serveSalvageCounts(context.Context, struct{}) (features.SalvageCounts, error) {
	counts := b.Salvage().Counts()
	counts.Stuck = b.reconciler.remover.stuckLogs()
	return counts, nil
}

// checkNoSalvage rejects the removal of a running broker that has unresolved salvage, or may have: nobody could reach
// it afterwards. While the broker is still comparing its former replicas, the error is context.DeadlineExceeded.
func (b *Broker) checkNoSalvage(ctx context.Context, id int32) error {
	for deadline := time.Now().Add(removalWait); ctx.Err() == nil; sleep(ctx, removalRetryMin) {
		// The image is older than the counts, so they include what its removed logs have left.
		image, pending := b.Image(), int64(0)
		if !slices.Contains(unfenced(image), id) {
			if _, isBroker := image.Broker(id); isBroker {
				b.log.Warn("removing a broker that is down: its salvage counts as missing, and its held logs are no longer reported", "node", id)
			}
			return nil
		}
		for _, t := range image.Tombstones() {
			if slices.Contains(t.Brokers, id) && image.MayHaveTopicOf(t) {
				pending++
			}
		}
		counts, err := b.calls.salvageCounts.Call(ctx, id, struct{}{})
		late := time.Now().After(deadline)
		switch {
		case errors.Is(err, rpc.ErrFenced), errors.Is(err, rpc.ErrUnsupported) && (pending == 0 || late):
			return nil
		case errors.Is(err, rpc.ErrUnsupported):
		case err != nil:
			return fmt.Errorf("%w: cannot check the salvage of broker %d; try again: %v", meta.ErrInvalidRequest, id, err)
		case counts.Unresolved.Entries+counts.Lost.Entries+counts.Held > 0:
			return fmt.Errorf("%w: broker %d has records that were set aside; replay or drop them first, see ringlog salvage list", meta.ErrInvalidRequest, id)
		case counts.UnreadDisks > 0 && image.Finalized(meta.FeatureSalvage):
			return fmt.Errorf("%w: broker %d cannot read a disk that may hold salvage; restart it with that disk, or give the disk up: stop the broker and repeat the command",
				meta.ErrInvalidRequest, id)
		case pending <= counts.Stuck:
			return nil
		case late:
			return fmt.Errorf("%w: broker %d is still comparing %d former replica(s) with their leaders; try again", context.DeadlineExceeded, id, pending-counts.Stuck)
		}
	}
	return ctx.Err()
}
