package engine

import (
	"testing"

	"ringlog/engine/disk/crash"
)

// Both rounds can cover the same records. If the log's end moved once the faster had ended, the other would report the old end as durable.
func TestFsyncFromBeforeATruncationCoversNoLaterRecord(t *testing.T) {
	for name, moveEnd := range map[string]func(*job, *Log) error{
		"truncation": func(j *job, l *Log) error { return l.truncate(j, 104) },
		"reset":      func(j *job, l *Log) error { return l.reset(j, Reset{Offset: 50}) },
	} {
		t.Run(name, func(t *testing.T) {
			r, d := crashRig(t, LogConfig{SegmentBytes: 1 << 20, FlushMessages: 1 << 40}, withoutJournal)
			l, s := r.log, r.log.shard
			results := make(chan error, 3)
			s.start("reset", func(j *job) { results <- l.reset(j, Reset{Offset: 100}) })
			r.settle()
			r.fill(10, 1000)

			slow := d.AddFault(crash.Fault{Times: 1, Effect: crash.Hang})
			s.start("fsync", func(j *job) {
				results <- s.runBackRound(j, func(back *round) bool {
					back.capture(l)
					return true
				})
			})
			r.turn()
			s.start(name, func(j *job) { results <- moveEnd(j, l) })
			for range 10 {
				r.turn()
			}
			if slow.Fired() != 1 || len(s.commit.back.captured) != 1 || !l.cut.active && l.next.offset == 120 {
				t.Fatalf("the change did not begin during the slow fsync: %v", r)
			}
			d.ClearFaults()
			r.settle()
			for range cap(results) {
				if err := <-results; err != nil {
					t.Fatal(err)
				}
			}

			end := l.next.offset
			r.fill(1, 1000)
			if end >= 120 || l.durable != end || l.flushed.offset != end {
				t.Errorf("records above %d count as durable without an fsync: %v", end, r)
			}
		})
	}
}
