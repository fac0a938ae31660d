package engine

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestLogListKeepsOrderWhileItChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	logs := make([]Log, 40)
	list := logList{id: listOpen}
	var want []*Log
	change := func() {
		l := &logs[random.IntN(len(logs))]
		if random.IntN(2) == 0 {
			list.remove(l)
			want = slices.DeleteFunc(want, func(other *Log) bool { return other == l })
			return
		}
		list.push(l)
		if !slices.Contains(want, l) {
			want = append(want, l)
		}
	}
	for range 2000 {
		change()
		for l := range list.all {
			if !slices.Contains(want, l) {
				t.Fatal("the iteration yields a log that was removed")
			}
			if random.IntN(10) == 0 {
				change()
			}
		}
		if !slices.Equal(list.snapshot(), want) || list.count != len(want) || len(list.slots) > 8*len(logs) {
			t.Fatalf("the list has %d logs in %d slots, want %d in order of arrival", list.count, len(list.slots), len(want))
		}
	}
}

func TestLogListDoesNotAllocate(t *testing.T) {
	logs := make([]Log, 100)
	list := logList{id: listWritable}
	allocations := testing.AllocsPerRun(10, func() {
		for i := range logs {
			list.push(&logs[i])
		}
		for l := range list.all {
			list.remove(l)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestLogListStaysBoundedAfterRecoveredPanic(t *testing.T) {
	l, list := new(Log), logList{id: listWritable}
	list.push(l)
	func() {
		defer func() { _ = recover() }()
		for range list.all {
			panic("a fault in the staging file")
		}
	}()
	for range 100 {
		list.push(list.pop())
	}
	if len(list.slots) != 1 {
		t.Errorf("one log takes %d slots", len(list.slots))
	}
}

func TestDeletedLogLeavesEveryList(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	l, s := r.log, r.log.shard
	s.commit.logs.push(l) // as a relaxed log is until its next fsync
	s.journal.pace.queue.push(l)
	s.starved.push(l)
	if err := r.step.Delete(t.Context(), r.id); err != nil {
		t.Fatal(err)
	}
	l.change() // as a late completion would
	for id := noList + 1; id < listCount; id++ {
		if l.in(id) {
			t.Errorf("the log is still in the list %q", listRules[id].name)
		}
	}
}

func TestDepartedWriterDoesNotKeepTheWindow(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	r.settle()
	l, s := r.log, r.log.shard
	w := &s.queue
	w.awaitWindow(l)
	w.sources[fromWriters].waiting = true // as after admits has rejected its write
	w.sources[fromWriteBack].sent = w.sources[fromWriters].sent + 1
	w.forget(l) // as leaveLists does
	w.writers.remove(l)
	r.settle()
	if !w.admits(s, fromWriteBack) {
		t.Fatal("write-back yields to direct writes although no log has any")
	}
	r.close()
}

// No event but its own ends a truncation, and none reopens a log.
func TestTransitions(t *testing.T) {
	for phase := range phaseRetired {
		for event := range retireLog {
			before, after := &Log{phase: phase}, &Log{phase: phase}
			after.transition(event)
			truncating := event == beginTruncation || (before.truncating() && event != endTruncation)
			reopened := (before.closed() && !after.closed()) || (before.closing() && !after.closing() && !after.closed())
			if after.truncating() != truncating || reopened || (event == endClose && !after.closed()) {
				t.Errorf("event %d leads from state %d to %d", event, phase, after.phase)
			}
		}
	}
}

// A deletion must not remove the directory while shutdown writes the log's indexes and snapshot there.
func TestDeletionWaitsForTheSaveOfAShutdown(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	r.fill(1, 100)
	r.settle()
	l, s := r.log, r.log.shard
	l.metaLock.held = true // stops the save halfway
	s.start("close", func(j *job) { _ = s.close(j) })
	for tries := 0; len(l.metaLock.queue) == 0; tries++ {
		if tries == 100 {
			t.Fatal("shutdown does not save the log")
		}
		r.turn()
	}
	if !l.busy(forClose, 0) {
		t.Error("a deletion would not wait")
	}
	l.metaLock.unlock(s)
}

// A missing row compiles. A deletion would then not wait for the hold, and no operation would wait for the list.
func TestEveryListAndHoldHasARule(t *testing.T) {
	for id := noList + 1; id < listCount; id++ {
		if listRules[id].name == "" {
			t.Errorf("list %d has no row in listRules", id)
		}
	}
	for kind, awaited := range holdRules {
		if awaited == 0 {
			t.Errorf("hold %d has no row in holdRules", kind)
		}
	}
}
