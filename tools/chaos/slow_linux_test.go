package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"ringlog/admin/drill"
	"ringlog/internal/base/pacing"
)

// slowDown lets a node run only briefly between pauses, which end before or after the limits for stalls and silence.
func slowDown(role drill.Role) drill.Step {
	return func(ctx context.Context, r *drill.Run, random *rand.Rand) error {
		if err := r.Settle(); err != nil {
			return err
		}
		node, err := r.Find(role, random.Int32N(partitions))
		if err != nil {
			return err
		}
		pause := time.Duration(100+random.IntN(1900)) * time.Millisecond
		r.Log(fmt.Sprintf("node %d: repeated pauses of %v", node.ID, pause))
		for range 2 * session / pause {
			node.Pause()
			_ = pacing.Sleep(ctx, pause) // the next one reports a cancellation
			node.Resume()
			if err := pacing.Sleep(ctx, 50*time.Millisecond); err != nil {
				return err
			}
		}
		return nil
	}
}
