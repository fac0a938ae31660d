package txn

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ringlog/group/coord"
	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

const noResponse = Error("no response")

func (r *rig) expectState(want State) {
	r.Helper()
	if got := r.send(&Describe{"a"}); got.Err != nil || got.Statuses[0].State != want {
		r.Fatalf("%+v, want the state %s", *got, want)
	}
}

func TestDecisionIsFinal(t *testing.T) {
	for commit, states := range map[bool][2]State{true: {PrepareCommit, CompleteCommit}, false: {PrepareAbort, CompleteAbort}} {
		r, p := newRig(t, 3)
		r.expect(&End{"a", p, commit, false, nil}, Result{Producer: p})
		r.expect(&Add{"a", p, orders, true}, Result{Err: ErrInvalidState})
		r.expect(&Init{"a", 5000, NoProducer, nil, true}, Result{Err: ErrInvalidState})
		r.advance(100_000) // longer than the timeout and the expiration
		r.expectState(states[0])
		r.complete(Marker{p, 1, commit})
		r.reload()
		r.expectState(states[1])
		r.expect(&End{"a", p, !commit, false, nil}, Result{Err: ErrInvalidState})
		r.expect(&End{"a", Producer{7, 2}, commit, false, nil}, Result{Err: ErrFenced})
		r.expect(&End{"a", Producer{7, 2}, !commit, true, nil}, Result{Err: ErrFenced})
		r.expect(&Take{Again: true}, Result{Err: noResponse})
	}
}

func TestNewInstanceWaitsForAPreparedCommit(t *testing.T) {
	r, p := newRig(t, 3)
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	successor := r.send(&Init{"a", 4000, NoProducer, nil, false})
	if r.advance(checkMillis); successor.Err != noResponse {
		t.Fatalf("responded %+v before the markers were written", *successor)
	}
	r.complete(Marker{p, 1, true})
	r.reload()
	r.expectState(Empty)
	for _, commit := range []bool{true, false} {
		r.expect(&End{"a", p, commit, false, nil}, Result{Err: ErrFenced})
		r.expect(&End{"a", successor.Producer, commit, false, nil}, Result{Err: ErrInvalidState})
	}
}

func TestLateReportCompletesNoOtherTransaction(t *testing.T) {
	r, p := newRig(t, 3)
	first := Marker{p, 1, true}
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	r.complete(first)
	r.expect(&Add{"a", p, orders, false}, Result{Serial: 2, Priors: []Prior{{Serial: 1}}})
	r.expect(&Add{"a", p, orders, true}, Result{Serial: 2, Priors: []Prior{{Serial: 1}}})
	r.expect(&Written{"a", Marker{p, 2, false}}, Result{})
	r.expect(&Written{"unknown", first}, Result{})
	r.expectState(Ongoing)
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	r.expect(&Written{"a", first}, Result{})
	r.expectState(PrepareCommit)
}

func TestDecisionIsOfferedAgainToANewDriver(t *testing.T) {
	r, p := newRig(t, 3)
	waiting := r.send(&Take{})
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	if len(waiting.Decisions) != 1 {
		t.Fatalf("the waiting driver got %+v", *waiting)
	}
	r.expect(&Take{}, Result{Err: noResponse})
	r.expect(&Take{Again: true}, *waiting)
}

// With an epoch for each transaction, the new epoch must not end the previous transaction again.
func TestEndUnderTheNextEpoch(t *testing.T) {
	r, p := newRig(t, 3)
	next := Producer{7, 4}
	r.expect(&End{"a", p, true, true, nil}, Result{Producer: next})
	r.expect(&End{"a", next, true, true, nil}, Result{Err: ErrInvalidState})
	aborted := r.send(&End{"a", next, false, true, nil})
	r.expectState(PrepareCommit)
	r.complete(Marker{next, 1, true})
	if aborted.Producer != (Producer{7, 5}) {
		t.Fatalf("the abort of an empty transaction got %+v", *aborted)
	}
	r.expectState(CompleteAbort)
	r.expect(&Take{}, Result{Err: noResponse})
	r.expect(&End{"a", p, false, true, nil}, Result{Err: ErrFenced})
	r.expect(&Add{"a", aborted.Producer, orders, false}, Result{Serial: 2})
	r.expect(&Init{"a", 5000, next, nil, false}, Result{Err: ErrFenced})
}

func TestProducerBumpsItsOwnEpoch(t *testing.T) {
	r, p := newRig(t, 3)
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	r.complete(Marker{p, 1, true})
	for range 2 { // the second is a retry
		r.expect(&Init{"a", 5000, p, nil, false}, Result{Producer: Producer{7, 4}})
		r.reload()
	}
	r.expect(&Init{"a", 5000, NoProducer, nil, false}, Result{Producer: Producer{7, 5}})
	r.expect(&Init{"a", 5000, NoProducer, nil, false}, Result{Producer: Producer{7, 6}})
	r.expect(&Init{"a", 5000, p, nil, false}, Result{Err: ErrFenced})
}

func TestLastEpochIsNeverReused(t *testing.T) {
	r, p := newRig(t, epochFinal-1)
	final := Producer{7, epochFinal}
	r.expect(&Init{"b", 5000, NoProducer, nil, false}, Result{Err: ErrNeedProducerID})
	r.expect(&End{"a", p, true, true, nil}, Result{Err: ErrNeedProducerID})
	r.advance(5000)
	r.complete(Marker{final, 1, false})
	r.expect(&Add{"a", final, orders, false}, Result{Err: ErrFenced})
	r.expect(&Init{"a", 5000, p, nil, false}, Result{Err: ErrNeedProducerID})
	r.expect(&Init{"a", 5000, p, new(int64(8)), false}, Result{Producer: Producer{8, 0}})
	r.expect(&Add{"a", p, orders, false}, Result{Err: ErrFenced})
}

func TestOperatorAbortsOnlyAnOpenTransaction(t *testing.T) {
	r, p := newRig(t, 3)
	r.expect(&Init{"b", 5000, NoProducer, new(int64(8)), true}, Result{Err: ErrInvalidState})
	aborted := r.send(&Init{"a", 5000, NoProducer, nil, true})
	if r.complete(Marker{Producer{7, 4}, 1, false}); aborted.Err != nil {
		t.Fatal(aborted.Err)
	}
	r.expect(&End{"a", p, true, false, nil}, Result{Err: ErrFenced})
}

func TestTimeoutAndExpirationAreNotEarly(t *testing.T) {
	r, _ := newRig(t, 3)
	r.now = -1000 // the next coordinator's clock is behind
	r.reload()
	r.advance(4500)
	r.expectState(Ongoing)
	r.advance(500)
	r.complete(Marker{Producer{7, 4}, 1, false})
	r.advance(59_999)
	r.expectState(CompleteAbort)
}

func TestLimitsRejectWithoutChangingTheTransaction(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.TransactionWaiters, 1)
	r, p := newRig(t, 3)
	partitions := func(count, nameBytes int) (list []Partition) {
		for i := range count {
			list = append(list, Partition{Topic: fmt.Sprintf("%0*d", nameBytes, i)})
		}
		return list
	}
	r.expect(&Init{strings.Repeat("x", 1<<15), 1, NoProducer, new(int64(8)), false}, Result{Err: ErrInvalidID})
	r.expect(&Init{"a", 0, NoProducer, nil, false}, Result{Err: ErrInvalidTimeout})
	r.expect(&Add{"a", p, partitions(2000, 249), false}, Result{Err: ErrTooLarge})
	r.full = true
	r.expect(&Add{"a", p, partitions(partitionsWhenFull, 1), false}, Result{Err: ErrFull})
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	for range waitersMax {
		r.expect(&Add{"a", p, orders, false}, Result{Err: noResponse})
	}
	r.expect(&Add{"a", p, orders, false}, Result{Err: ErrConcurrent})
	r.complete(Marker{p, 1, true})
	r.full = false
	r.expect(&Add{"a", p, partitions(partitionsWhenFull, 1), false}, Result{Serial: 2, Priors: make([]Prior, partitionsWhenFull)})
}

func TestUnreadableRecordsStopTheLoad(t *testing.T) {
	r, _ := newRig(t, 3)
	key, value := r.log[1].Key, r.log[1].Value
	withState := func(state State) []byte { return (&entry{Status: Status{State: state}}).encode() }
	for name, record := range map[string]coord.Record{
		"truncated key":   {Key: key[:len(key)-1], Value: value},
		"newer key":       {Key: slices.Concat([]byte{0, 1}, key[2:]), Value: value},
		"truncated value": {Key: key, Value: value[:20]},
		"newer value":     {Key: key, Value: slices.Concat([]byte{0, valueVersion + 1}, value[2:])},
		"unknown state":   {Key: key, Value: withState(CompleteAbort + 1)},
		"negative state":  {Key: key, Value: withState(-1)},
	} {
		if r.machine.Replay(record) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
