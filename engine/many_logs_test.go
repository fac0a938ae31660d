package engine

import (
	"slices"
	"testing"
	"time"

	"ringlog/engine/segment"
)

// Each turn resumes all watchers, so they must not grow with the logs that wait for a descriptor.
func TestOneJobFreesDescriptorsForAll(t *testing.T) {
	const limit = 2 * filesOpenMin
	r, _ := crashRig(t, LogConfig{}, func(o *Options) { o.FilesOpenMax, o.FilesOpenLimit, o.JournalBytes = filesOpenMin, limit, 4<<20 })
	var logs []*Log
	for i := range byte(200) {
		r.id = LogID{1, i}
		r.open()
		logs = append(logs, r.log)
	}
	var groups []*produced
	for _, r.log = range logs {
		groups = append(groups, r.submit(batchOf(1, 1, 100, 1)))
	}
	s, watchers, files := r.step.shards[0], 0, 0
	for turns := 0; slices.ContainsFunc(groups, func(p *produced) bool { return p.answered == 0 }); turns++ {
		r.now += time.Millisecond
		if err := r.step.Turn(); err != nil || turns > 100_000 {
			t.Fatalf("turn %d: %v", turns, err)
		}
		watchers, files = max(watchers, len(s.watchers)), max(files, s.files.count)
	}
	if watchers > 4 || files > limit || slices.ContainsFunc(groups, func(p *produced) bool { return p.Appends[0].Err != nil }) {
		t.Errorf("%d jobs watched at once, %d files were open, or an append failed", watchers, files)
	}
	if r.settle(); len(s.jobs) > 4 {
		t.Errorf("%d jobs are listed", len(s.jobs))
	}
}

func TestFirstAppendsDoNotFloodTheDisk(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, func(o *Options) { o.JournalBytes = 4 << 20 })
	var logs []*Log
	for i := range 2 * firstStepsMax {
		r.id = LogID{1, byte(i), byte(i >> 8)}
		r.open()
		logs = append(logs, r.log)
	}
	var groups []*produced
	for _, r.log = range logs {
		groups = append(groups, r.submit(batchOf(1, 1, 100, 1)))
	}
	s := r.step.shards[0]
	s.takeMessages()
	if s.settle(); s.device.flying != firstStepsMax {
		t.Errorf("%d operations are in flight, want %d", s.device.flying, firstStepsMax)
	}
	r.settle()
	if s.firstSteps.used != 0 || slices.ContainsFunc(groups, func(p *produced) bool { return p.answered != 1 || p.Appends[0].Err != nil }) {
		t.Errorf("%d slots are still used, or an append failed", s.firstSteps.used)
	}
}

func TestForgettingALogDoesNotRebuildTheIndex(t *testing.T) {
	var k checkpointer
	k.setLoaded(nil)
	for i := range byte(200) {
		k.put(segment.CheckpointLog{LogID: LogID{i}, Durable: int64(i)})
	}
	next := byte(0)
	if allocations := testing.AllocsPerRun(99, func() { k.forget(LogID{next}); next += 2 }); allocations > 0 {
		t.Errorf("%v allocations for each log", allocations)
	}
	for i := range byte(200) {
		if at, found := k.find(LogID{i}); found != (i%2 == 1) || found && k.loaded[at].Durable != int64(i) || len(k.loaded) != 100 {
			t.Fatalf("log %d: found %t at %d of %d", i, found, at, len(k.loaded))
		}
	}
}

func TestRemovalsComeInTheOrderOfTheirTime(t *testing.T) {
	var q removalQueue
	for _, r := range []removal{{path: "d", after: 9}, {path: "b", whole: true, after: 2}, {path: "a", after: 1}, {path: "c", whole: true, after: 2}, {path: "e", whole: true, after: 8}} {
		q.add(r)
	}
	for _, step := range []struct {
		now    time.Duration
		scarce bool
		path   string
		wait   time.Duration
	}{{0, false, "", 1}, {2, false, "a", 0}, {2, false, "b", 0}, {2, false, "c", 0}, {2, false, "", 6}, {2, true, "e", 0}, {2, false, "", 7}, {2, true, "d", 0}} {
		if r, wait := q.take(step.now, func() bool { return step.scarce }); r.path != step.path || wait != step.wait {
			t.Fatalf("%+v: got %q, wait %v", step, r.path, wait)
		}
	}
	if !q.empty() {
		t.Error("the queue is not empty")
	}
}

// A removal is queued in the turn in which the pause of the removing job ends, before that job runs.
func TestRemovalQueuedAsThePauseEnds(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	s := r.step.shards[0]
	s.checkpointer.removeFile(r.log, "first", 0, removeLook)
	r.settle()
	s.start("queue", func(*job) { s.checkpointer.removeFile(r.log, "second", 0, 0) })
	r.now += removeLook
	if r.pass(time.Second); s.checkpointer.freeing != 0 {
		t.Errorf("%d files are not removed", s.checkpointer.freeing)
	}
}
