package replication

import (
	"slices"
	"syscall"
	"testing"

	"ringlog/engine"
)

func TestReplicaOnAnOfflineDiskIsNotReplaced(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1"))
	h, id := r.leader(), r.leader().log.ID()
	expectOutOfSync := func() {
		t.Helper()
		h.engine.FailDisk(0, syscall.EIO)
		r.pass(2 * faultRetry)
		if log, _ := r.partition().Log(h.id); engine.LogID(log.ID) != id || slices.Contains(r.partition().ISR, h.id) || r.leader() == h {
			t.Fatalf("partition %+v", *r.partition())
		}
	}
	expectOutOfSync()
	r.produce(plain("a", "2"))
	r.cut(h.id)
	r.start(h.id)
	expectOutOfSync()
	r.cut(h.id)
	r.start(h.id)
	if r.expect("a=1", "a=2"); h.log.ID() != id {
		t.Fatal("the log was replaced")
	}
}
