package clusterstatus

import (
	"context"
	"time"

	"ringlog/admin/health"
	"ringlog/internal/base/pacing"
)

const storeCheckWait, storeCheckPoll = 2 * time.Second, 200 * time.Millisecond

// AwaitStoreCheck repeats fetch briefly while the only failure is that a broker has not compared its tiered store yet.
func AwaitStoreCheck(ctx context.Context, fetch func() (Status, error)) (Status, error) {
	status, err := fetch()
	ctx, cancel := context.WithTimeout(ctx, storeCheckWait)
	defer cancel()
	for err == nil && onlyStoreUnchecked(status.Findings) {
		if pacing.Sleep(ctx, storeCheckPoll) != nil {
			return status, nil
		}
		if next, err := fetch(); err == nil && ctx.Err() == nil {
			status = next
		}
	}
	return status, err
}

func onlyStoreUnchecked(problems []health.Problem) (found bool) {
	for _, p := range problems {
		if p.Kind == health.TierStoreUnchecked {
			found = true
		} else if p.Unhealthy {
			return false
		}
	}
	return found
}
