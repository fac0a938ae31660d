package main

// Both clients retry without end, and without an error from the poll, if a leader keeps failing their reads but responds
// to other requests. The Kafka client reveals that only to its hooks, and the native one only to its log. A run that has
// an end gives up on such a leader once it has nothing else to read.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// checkStall is called after each poll. It fails an idle run with an end if a stall was reported since the last call.
func (p *poller) checkStall(idle bool) error {
	if cause := p.stalled.Swap(nil); cause != nil && idle && p.hasEnd {
		return p.gaveUp(*cause)
	}
	return nil
}

func (p *poller) gaveUp(cause error) error {
	return &failure{exitUnreachable, fmt.Errorf("gave up after failures for %v: %w", p.app.timeout, cause),
		"check the brokers: ringlog cluster status; to wait longer: --timeout"}
}

// fetchFailures is a hook of the Kafka client. It reports a leader whose fetches have had no response for a timeout.
type fetchFailures struct {
	timeout time.Duration
	stalled *atomic.Pointer[error]

	mu      sync.Mutex
	streaks map[int32]failureStreak // by leader
}

type failureStreak struct{ first, last time.Time }

func (p *poller) stallHook() *fetchFailures {
	return &fetchFailures{timeout: p.app.timeout, stalled: &p.stalled, streaks: map[int32]failureStreak{}}
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (f *fetchFailures) OnBrokerE2E(leader kgo.BrokerMetadata, key int16, exchange kgo.BrokerE2E) {
	if key != kmsg.Fetch.Int16() && key != kmsg.ShareFetch.Int16() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	err := exchange.Err()
	if err == nil || errors.Is(err, context.Canceled) { // the client cancels a fetch when its partitions change
		delete(f.streaks, leader.NodeID)
		return
	}
	now, streak := time.Now(), f.streaks[leader.NodeID]
	if now.Sub(streak.last) > queueRefusalGap {
		streak.first = now
	}
	streak.last = now
	f.streaks[leader.NodeID] = streak
	if now.Sub(streak.first) >= f.timeout {
		f.stalled.Store(new(fmt.Errorf("fetching from broker %d: %w", leader.NodeID, err)))
	}
}

// stallLog is a log handler of the native client. It reports the only warning that names a partition, which says that
// reading it has failed for the client's BrokerTimeout.
type stallLog struct {
	slog.Handler
	stalled *atomic.Pointer[error]
}

func (p *poller) stallLogger() *slog.Logger {
	return slog.New(stallLog{slog.DiscardHandler, &p.stalled})
}

func (stallLog) Enabled(context.Context, slog.Level) bool { return true }

func (l stallLog) Handle(_ context.Context, warning slog.Record) error {
	values := map[string]any{}
	for attribute := range warning.Attrs {
		values[attribute.Key] = attribute.Value.Any()
	}
	if values["partition"] != nil {
		l.stalled.Store(new(fmt.Errorf("reading %v, partition %v: %v", values["topic"], values["partition"], values["error"])))
	}
	return nil
}
