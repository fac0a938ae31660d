package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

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

// scriptedEnds has a transaction at offset 7 of every partition.
type scriptedEnds struct {
	endSource
	describe func(*logend.Blocker)
}

func (scriptedEnds) stable(context.Context, string) map[int32]int64 {
	return map[int32]int64{0: 7, 1: 7}
}

func (e scriptedEnds) identify(_ context.Context, b *logend.Blocker) { e.describe(b) }

// blockedRun has waited for some time in two partitions.
func blockedRun(waited time.Duration, describe func(*logend.Blocker)) *consumeRun {
	c := &consumeRun{spans: map[topicPartition]*span{}}
	c.app, c.isolation = &application{timeout: time.Minute}, readCommitted
	c.app.errorOutput, c.ends, c.waits = io.Discard, scriptedEnds{describe: describe}, map[topicPartition]*logend.Wait{}
	since := time.Now().Add(-waited)
	for partition := range int32(2) {
		at := topicPartition{"orders", partition}
		c.spans[at], c.waits[at] = &span{next: 7, end: 20, logEnd: 20}, new(logend.Wait)
		c.waits[at].Observe(logend.Blocker{Offset: 7}, since)
	}
	return c
}

func TestConsumeWaitsForAHealthyTransaction(t *testing.T) {
	for name, describe := range map[string]func(*logend.Blocker){
		"with Flink's timeout of an hour":          func(b *logend.Blocker) { b.ID, b.Timeout = "sink", time.Hour },
		"whose marker is not yet on every replica": func(b *logend.Blocker) { b.Unexplained = true },
	} {
		c := blockedRun(20*time.Minute, describe)
		for range 100 {
			if blocked, err := c.checkBlocked(t.Context(), c.spans); !blocked || err != nil {
				t.Errorf("%s: blocked %v, %v", name, blocked, err)
				break
			}
		}
	}
}

func TestProgressNeverExceedsItsLimit(t *testing.T) {
	c := blockedRun(40*time.Second, func(b *logend.Blocker) { b.Timeout = 30 * time.Second })
	var said strings.Builder
	c.app.errorOutput = &said
	if _, _ = c.checkBlocked(t.Context(), c.spans); strings.Contains(said.String(), "of up to") {
		t.Error(said.String())
	}
}

func TestErrorOfTheWholeClientNamesNoPartition(t *testing.T) {
	err := new(poller).judge(t.Context(), kgo.NewErrFetch(kerr.SaslAuthenticationFailed), nil, false)
	if !errors.Is(err, kerr.SaslAuthenticationFailed) || strings.Contains(err.Error(), "partition") {
		t.Errorf("got %v", err)
	}
}

func TestConsumeFailsIfABlockerStaysUnexplained(t *testing.T) {
	c := blockedRun(0, func(b *logend.Blocker) { b.Unexplained = true })
	if _, err := c.checkBlocked(t.Context(), c.spans); err != nil {
		t.Fatal(err)
	}
	c.waits, c.namedAt = blockedRun(2*time.Minute, nil).waits, time.Time{}
	if _, err := c.checkBlocked(t.Context(), c.spans); err == nil {
		t.Error("consume still waits after --timeout")
	}
}
