package engine

import (
	"slices"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
)

// A timeout can answer any append before it is stored, and its memory is then reused.
func TestTimedAppendsLeaveTheListInAnyOrder(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 2, 0}, {1, 0, 2}} {
		var list timedAppends
		var appends [4]Append
		for i := range 3 {
			list.add(&appends[i], int64(i+1))
		}
		want := []int64{1, 2, 3, 4}
		for n, i := range order {
			list.remove(&appends[i])
			list.remove(&appends[i])
			if n == 0 {
				list.add(&appends[3], 4)
			}
			var got []int64
			for a := list.head; a != nil; a = a.nextTimed {
				got = append(got, a.timedEnd)
			}
			if want = slices.DeleteFunc(want, func(end int64) bool { return end == int64(i+1) }); !slices.Equal(got, want) {
				t.Fatalf("order %v, after %d: the list is %v, want %v", order, i, got, want)
			}
		}
	}
}

func TestTimedAppendsSayWhatTheyWaitedFor(t *testing.T) {
	b := newBurst(t, plan.JournalBytesMin, 20)
	var groups []*produced
	for round := range uint64(200) {
		p := groupOf(round, 300, b.logs...)
		p.Timed, groups = true, append(groups, p)
		if b.step.Append(&p.AppendGroup); round%16 == 0 {
			b.settle()
		} else if round%4 == 0 {
			b.turn()
		}
		b.now += time.Millisecond
	}
	b.settle()
	var rooms [stages.Causes]int
	var device time.Duration
	for _, p := range groups[1:] {
		timing := p.Appends[0].Timing
		rooms[timing.Room]++
		device += timing.Device
		if !slices.IsSorted([]time.Duration{1, timing.TakenAt, timing.AppendedAt, timing.AppendedAt + timing.Device, timing.StoredAt, timing.AnsweredAt}) {
			t.Fatalf("the timing is %+v", timing)
		}
	}
	if rooms[stages.JournalFull] == 0 || rooms[stages.Unattributed] == 0 || rooms[stages.Memory] > 0 || device == 0 {
		t.Errorf("the appends waited for %v, and for the device for %v", rooms, device)
	}
	s := b.step.shards[0]
	if work := s.activity.Between(0, s.now); !work.Has(stages.Trim) || work.Has(stages.Compaction) || s.writing.inFlight != 0 {
		t.Errorf("the work was %b, and %d writes are in flight", work, s.writing.inFlight)
	}
}

func TestBackgroundWorkIsNamed(t *testing.T) {
	expect := func(r *rig, work stages.Work, cause func()) {
		t.Helper()
		r.pass(time.Millisecond)
		s, from := r.step.shards[0], r.now
		if s.activity.Between(0, from+1).Has(work) {
			t.Errorf("work %d is named before it ran", work)
		}
		r.now += time.Millisecond
		cause()
		if !s.activity.Between(from, r.now+1).Has(work) {
			t.Errorf("work %d is not named", work)
		}
		if later := s.activity.Between(r.now+1, r.now+time.Hour); later != 0 || s.writing.inFlight != 0 {
			t.Errorf("after work %d, %b still runs, and %d writes are in flight", work, later, s.writing.inFlight)
		}
	}
	r, _ := crashRig(t, compacted(), nil)
	r.fillKeys(40, 7)
	expect(r, stages.Compaction, func() { r.pass(2 * defaultCleanInterval) })

	config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 20 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r, _ = crashRig(t, config, func(o *Options) { o.RetentionInterval = time.Second })
	r.fill(60, 1000)
	expect(r, stages.Deletion, func() { r.pass(3 * time.Second) })

	r, _ = behind(t, 20, 60_000)
	expect(r, stages.ColdRead, func() { r.readAll(0) })
}

func TestOnlyWritesCountAsTimeOfTheDevice(t *testing.T) {
	for kind, want := range map[disk.Kind]time.Duration{disk.Flush: time.Second, disk.Read: 0, disk.FreeSpace: 0, disk.Prefault: 0} {
		s, op := new(shard), &disk.Operation{Kind: kind}
		s.noteSubmitted(op)
		s.now += time.Second
		if s.noteCompleted(op); s.writing.total(time.Hour) != want {
			t.Errorf("%s: %v", kind, s.writing.total(time.Hour))
		}
	}
}
