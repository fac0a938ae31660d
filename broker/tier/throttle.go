package tier

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// throttleBurst is how much unused rate a throttle saves up, and how soon it notices a new rate.
const throttleBurst = 100 * time.Millisecond

// throttle is a token bucket whose rate may change while callers wait.
type throttle struct {
	rate  func() int64
	total atomic.Int64

	mu     sync.Mutex
	tokens float64
	at     time.Time
}

func (t *throttle) wait(ctx context.Context, bytes int) error {
	for ctx.Err() == nil {
		pause := t.take(time.Now(), bytes)
		if pause == 0 {
			break
		}
		time.Sleep(pause)
	}
	return ctx.Err()
}

// take admits bytes and returns 0, or returns how long to wait before trying again.
func (t *throttle) take(now time.Time, bytes int) time.Duration {
	rate := float64(t.rate())
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.After(t.at) {
		t.tokens, t.at = min(t.tokens+now.Sub(t.at).Seconds()*rate, throttleBurst.Seconds()*rate), now
	}
	if t.tokens < 0 {
		return min(time.Duration(-t.tokens/rate*float64(time.Second))+time.Millisecond, throttleBurst)
	}
	t.tokens -= float64(bytes)
	t.total.Add(int64(bytes))
	return 0
}
