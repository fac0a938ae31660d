package broker_test

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/broker/brokertest"
	"ringlog/engine"
)

// What is offline is tried again every few seconds, for days if need be. Each reason is written down once, and a reminder
// rarely; that the log is there again is the last line.
func TestAnOfflineLogIsWrittenAboutOnceForEachReason(t *testing.T) {
	const hourOfTries = 360 // at one every ten seconds
	store := brokertest.NewEngine()
	var log bytes.Buffer
	b, stop := brokertest.Start(t, store, brokertest.Options{
		OfflineRetryInterval: 100 * time.Microsecond, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	full, denied := errors.New("the disk is full"), errors.New("permission denied")
	var ofFull, ofDenied atomic.Int64
	store.Creating(func(engine.LogSpec) error { ofFull.Add(1); return full })
	createOffline(t, b, "orders", 1, full)
	eventually(t, "a reminder is due", func() bool { return ofFull.Load() > hourOfTries+2 })
	store.Creating(func(engine.LogSpec) error { ofDenied.Add(1); return denied })
	eventually(t, "it was tried again with another reason", func() bool { return ofDenied.Load() > 10 })
	store.Creating(nil)
	eventually(t, "no log is offline", func() bool { return b.OfflineLogs() == 0 })
	stop()
	text := log.String()
	for line, want := range map[string]int{
		full.Error():         1 + int(ofFull.Load()-1)/(hourOfTries+1),
		denied.Error():       1 + int(ofDenied.Load()-1)/(hourOfTries+1),
		"log is back online": 1,
	} {
		if got := strings.Count(text, line); got != want {
			t.Errorf("%d lines say %q, want %d", got, line, want)
		}
	}
}
