package pacer

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestWaitIsNeverEarlyAndCanBeCancelled(t *testing.T) {
	p := New(time.Second)
	defer p.Close()
	for _, wait := range []time.Duration{-1, spinMax / 2, 3 * spinMax, 2 * preciseMax} {
		due := time.Now().Add(wait)
		if err := p.Wait(t.Context(), due); err != nil || time.Now().Before(due) {
			t.Errorf("wait of %v returned early: %v", wait, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Wait(ctx, time.Now().Add(time.Hour)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
