package engine

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/internal/base/pauses"
)

func TestPausedProcessDoesNotBlameItsDisk(t *testing.T) {
	for _, paused := range []bool{true, false} {
		var messages strings.Builder
		r, d := crashRig(t, LogConfig{}, func(o *Options) {
			o.Logger = slog.New(slog.NewTextHandler(&messages, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		d.AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
		r.submit(batchOf(1, 1, 10, 1))
		r.turn()
		if paused {
			ended := make(chan struct{})
			close(ended) // so it never ticks
			r.step.pauses = pauses.Watch(func() time.Duration { return r.now }, ended)
		}
		r.now += time.Minute
		r.turn()
		m, status := r.metrics(), r.step.Disks()[0]
		for verdict, blames := range map[string]bool{
			"the log": messages.Len() > 0, "SlowTimes": m.SlowTimes > 0, "SlowShards": m.SlowShards > 0,
			"OldestOperation": m.OldestOperation >= SlowAfter, "Stalled": status.Stalled, "Pending": status.Pending >= SlowAfter,
		} {
			if blames == paused {
				t.Errorf("paused %t: %s blames the disk: %t", paused, verdict, blames)
			}
		}
	}
}
