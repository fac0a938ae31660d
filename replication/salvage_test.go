package replication

import (
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

func TestReplicaElectedWhileItSetsAsideKeepsItsRecords(t *testing.T) {
	r := newReviewRig(t, "2")
	r.commitOverALostRecord(false)
	r.start(3)
	var finish func()
	undone := false
	r.hosts[3].node.options.SetAside = func(_ *engine.Log, _ salvage.Request, done func(func(), error)) {
		finish = func() { done(func() { undone = true }, nil) }
	}
	r.electUntil("the copy", func(*meta.Partition) bool { return finish != nil })
	r.cut(1, 2)
	r.electUncleanly(3)
	r.pass(100 * time.Millisecond)
	finish()
	r.pass(100 * time.Millisecond)
	if state := r.hosts[3].log.State(); state.Next != 2 || state.Role.Kind != engine.RoleLeader || !undone {
		t.Errorf("the new leader has %+v; entry withdrawn: %t", state, undone)
	}
}
