package engine

import (
	"testing"
	"time"
)

// The test deadlocks if it does.
func TestTailReadTakesNoSpareLock(t *testing.T) {
	r, logs := instantRig(t, 1, 1)
	r.appendTo(1, 100, logs...)
	r.step.spare.lists[0].mu.Lock()
	defer r.step.spare.lists[0].mu.Unlock()
	read, _ := joint(logs, 1, 0)
	r.step.Read(read)
	r.settle()
	if read.Return(0, 0); !read.Lend(0, 0) {
		t.Error("the batch has left the tail")
	}
	read.Release()
}

func TestSpareGivesUpOldestReadOfAllShards(t *testing.T) {
	r, _ := instantRig(t, 3, 0)
	var reads []*Read
	for _, n := range []int{2, 0, 2, 1} {
		read := &Read{state: readState{lead: r.step.shards[n]}}
		r.now += time.Second
		r.step.spare.add(read, 0)
		reads = append(reads, read)
	}
	for i, read := range reads {
		if !r.step.spare.giveUp() || read.state.spare.linked {
			t.Fatalf("read %d keeps its memory", i)
		}
		read.Release()
	}
	if r.step.spare.giveUp() {
		t.Error("a read is left")
	}
}
