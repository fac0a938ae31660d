package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"ringlog/internal/base/logend"
)

// hangingEnds has a transaction at offset 7 that never ends.
type hangingEnds struct{ endSource }

func (hangingEnds) stable(context.Context, string) map[int32]int64 { return map[int32]int64{0: 7} }

func (hangingEnds) identify(_ context.Context, b *logend.Blocker) {
	b.ID, b.Timeout = "sink", time.Minute
}

func TestConsumeFailsAtATransactionThatOutlastsItsTimeout(t *testing.T) {
	for waited, fails := range map[time.Duration]bool{0: false, 2 * time.Minute: true} {
		at, wait := topicPartition{"orders", 0}, new(logend.Wait)
		wait.Observe(logend.Blocker{Offset: 7}, time.Now().Add(-waited))
		c := consumeRun{spans: map[topicPartition]*span{at: {next: 7, end: 20, logEnd: 20}}}
		c.app, c.until, c.isolation = new(application), "end", readCommitted
		c.app.errorOutput, c.ends, c.waits = io.Discard, hangingEnds{}, map[topicPartition]*logend.Wait{at: wait}
		err := c.checkEnds(t.Context(), nil)
		if f, failed := errors.AsType[*failure](err); failed != fails || failed && (f.code != exitRefused || !strings.Contains(f.Error(), `"sink" at offset 7`)) {
			t.Errorf("after %v: %v", waited, err)
		}
	}
}
