package watchdog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAStalledFlowFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := time.Now().Add(time.Minute)
		busy := func() (int64, bool) { return time.Now().Unix(), true }
		idleThenStalled := func() (int64, bool) { return 0, time.Now().After(stall) }
		ctx, fail := context.WithCancelCause(t.Context())
		defer Start(10*time.Second, fail, busy, idleThenStalled)()
		<-ctx.Done()
		if waited := time.Since(stall); waited != 11*time.Second {
			t.Errorf("failed %v after the stall: %v", waited, context.Cause(ctx))
		}
	})
}
