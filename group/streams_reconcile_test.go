package group

import "testing"

// A client closes a task that is absent from one assignment, and loses its in-memory stores.
func TestStreamsTasksChangeRolesInPlace(t *testing.T) {
	r := newStreamsRig(t, "num.standby.replicas=1")
	a, b := &modelThread{id: "a", process: "0"}, &modelThread{id: "b", process: "1"}
	settle := func(threads ...*modelThread) {
		t.Helper()
		for range 3 {
			for _, th := range threads {
				th.heartbeat(r)
				th.revoke()
				checkThreads(r, threads)
			}
			stateful := 0
			for _, task := range a.told.all() {
				if task.Subtopology == "1" {
					stateful++
				}
			}
			if stateful != 4 {
				t.Errorf("a has %v, want one copy of each stateful task", a.told)
			}
		}
	}
	settle(a, b)
	r.send(streamsBeat("b", LeaveEpoch, nil))
	r.send(a.request()) // the response is lost
	if settle(a); len(a.told.Active) != 8 {
		t.Errorf("a ends with %v", a.told)
	}
}

func TestStreamsEachRevocationHasItsOwnTimeout(t *testing.T) {
	r := newStreamsRig(t)
	epoch := r.send(streamsJoin("a")).Epoch
	r.send(streamsJoin("b"))
	kept := r.send(streamsBeat("a", epoch, nil)).Assignment
	r.send(streamsJoin("c"))
	r.pass(19_999)
	kept = r.send(streamsBeat("a", epoch, kept)).Assignment
	r.pass(19_999)
	wantError(t, "second revocation", r.send(streamsBeat("a", epoch, kept)).Err, nil)
}

func TestStreamsRevocationWaitsForThePreviousRole(t *testing.T) {
	r := newStreamsRig(t)
	a := r.send(streamsJoin("a"))
	r.send(streamsJoin("b"))
	if got := r.send(streamsBeat("a", a.Epoch, &StreamsTasks{Standby: a.Assignment.Active})); got.Epoch != a.Epoch {
		t.Fatalf("tasks were released while they ran as standbys: %+v", got)
	}
}
