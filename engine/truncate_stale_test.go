package engine

import (
	"errors"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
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
			if slow.Fired() != 1 || len(s.commit.back.captured) != 1 || !l.truncating() && l.next.offset == 120 {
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

func TestIndexRebuildFromBeforeATruncationQuarantinesNothing(t *testing.T) {
	r, d := plainRig(t, 8<<10)
	want := r.fill(20, 1000)
	r.pass(time.Minute)
	l, f := r.log, r.log.segments[0]
	if !f.Sealed {
		t.Fatal("the first segment is not sealed")
	}
	l.shard.indexes.forget(f)
	slow := d.AddFault(crash.Fault{Kind: disk.Read, Path: "*/*.log", Times: 1, Effect: crash.Hang})
	results := make(chan error, 2)
	l.shard.start("rebuild", func(j *job) {
		f.pin()
		defer f.unpin()
		_, err := l.rebuildIndex(j, f)
		results <- unlessOvertaken(err)
	})
	r.turn()
	l.shard.start("truncate", func(j *job) { results <- l.truncate(j, 2) })
	for range 10 {
		r.turn()
	}
	if slow.Fired() != 1 || len(results) != 1 || l.next.offset != 2 {
		t.Fatalf("the truncation did not overtake the rebuild: %v", r)
	}
	appended := batchOf(1, 2, 500, r.millis)
	p := r.submit(appended) // stays in the journal, so the segment has zeros there
	r.turn()
	d.ClearFaults()
	r.settle()
	if err := errors.Join(<-results, <-results, p.Appends[0].Err); err != nil || p.answered != 1 {
		t.Fatalf("%d responses: %v", p.answered, err)
	}
	if ranges := l.Quarantined(); len(ranges) > 0 {
		t.Errorf("intact records are quarantined: %v", ranges)
	}
	r.expect([]record.Batch{want[0], appended}, r.readAll(0))
}
