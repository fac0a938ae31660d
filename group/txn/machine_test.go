package txn

import (
	"reflect"
	"testing"

	"ringlog/group/coord"
)

type rig struct {
	*testing.T
	machine *Machine
	log     []coord.Record
	results []*Result // by token
	now     int64
	full    bool
}

var orders = []Partition{{"orders", 1}}

// newRig has the id "a" with producer 7 in an open transaction under epoch.
func newRig(t *testing.T, epoch int16) (*rig, Producer) {
	r, p := &rig{T: t, results: []*Result{nil}}, Producer{7, epoch}
	r.reload()
	r.expect(&Init{"a", 5000, NoProducer, &p.ID, false}, Result{Producer: Producer{ID: 7}})
	r.machine.entries["a"].Producer = p
	r.expect(&Add{"a", p, orders, false}, Result{Serial: 1})
	return r, p
}

func (r *rig) reload() {
	r.machine = New(Config{TimeoutMaxMillis: 5000, ExpirationMillis: 60_000})
	for _, record := range r.log {
		if err := r.machine.Replay(record); err != nil {
			r.Fatal(err)
		}
	}
	r.machine.Loaded(r.now, nil)
}

func (r *rig) collect(step func(*coord.Effects)) {
	var effects coord.Effects
	step(&effects)
	r.log = append(r.log, effects.Records...)
	for _, a := range effects.Answers {
		*r.results[a.Token] = *a.Body.(*Result)
	}
}

func (r *rig) send(request Request) *Result {
	token := uint64(len(r.results))
	r.results = append(r.results, &Result{Err: Error("no response")})
	r.collect(func(e *coord.Effects) {
		r.machine.Step(r.now, coord.Request{Token: token, Body: request, Full: r.full}, e)
	})
	return r.results[token]
}

func (r *rig) advance(millis int64) {
	if r.now += millis; r.machine.NextMillis() <= r.now {
		r.collect(func(e *coord.Effects) { r.machine.Tick(r.now, e) })
	}
}

func (r *rig) expect(request Request, want Result) {
	r.Helper()
	before := len(r.log)
	if got := r.send(request); !reflect.DeepEqual(*got, want) || want.Err != nil && len(r.log) > before {
		r.Fatalf("%T%+v: %+v and %d records, want %+v", request, request, *got, len(r.log)-before, want)
	}
}

func (r *rig) complete(marker Marker) {
	r.Helper()
	if d := r.send(&Take{}).Decisions; len(d) != 1 || d[0].ID != "a" || d[0].Marker != marker || !reflect.DeepEqual(d[0].Partitions, orders) {
		r.Fatalf("decisions %+v, want the marker %+v", d, marker)
	}
	r.expect(&Written{"a", marker}, Result{})
}

func TestRejectionsChangeNothing(t *testing.T) {
	r, p := newRig(t, 3)
	r.full = true
	for request, err := range map[Request]error{
		&Init{"", 1, NoProducer, nil, false}:           ErrInvalidID,
		&Init{"a", 5001, NoProducer, nil, false}:       ErrInvalidTimeout,
		&Init{"a", 1, Producer{7, 2}, nil, false}:      ErrFenced,
		&Init{"b", 1, NoProducer, nil, false}:          ErrFull,
		&Add{"b", p, orders, false}:                    ErrProducerMapping,
		&Add{"a", Producer{8, 3}, orders, false}:       ErrProducerMapping,
		&Add{"a", p, []Partition{{"orders", 2}}, true}: ErrInvalidState,
		&End{"a", Producer{7, 2}, true, true, nil}:     ErrFenced,
		&End{"a", NoProducer, false, true, nil}:        ErrProducerMapping,
	} {
		r.expect(request, Result{Err: err})
	}
}

func TestCommitIsCompletedAndRepeatableAfterFailover(t *testing.T) {
	for _, c := range []struct {
		epoch        int16
		bump         bool
		next, marker Producer
	}{
		{3, false, Producer{7, 3}, Producer{7, 3}},
		{3, true, Producer{7, 4}, Producer{7, 4}},
		{epochFinal - 1, true, Producer{8, 0}, Producer{7, epochFinal}},
	} {
		r, p := newRig(t, c.epoch)
		for range 2 {
			r.expect(&End{"a", p, true, c.bump, new(int64(8))}, Result{Producer: c.next})
			r.reload()
		}
		r.expect(&End{"a", p, false, c.bump, nil}, Result{Err: ErrInvalidState})
		expired := r.send(&Add{"a", c.next, orders, false})
		r.advance(waitMillis)
		waiting := r.send(&Add{"a", c.next, orders, false})
		r.complete(Marker{c.marker, 1, true})
		if expired.Err != ErrConcurrent || waiting.Serial != 2 {
			t.Errorf("%+v: waiting requests got %+v and %+v", c, expired, waiting)
		}
	}
}

func TestTimeoutFencesButAllowsRecovery(t *testing.T) {
	for epoch, next := range map[int16]Producer{3: {7, 4}, epochFinal - 1: {8, 0}} {
		r, p := newRig(t, epoch)
		r.advance(5000)
		r.reload()
		r.complete(Marker{Producer{7, epoch + 1}, 1, false})
		r.expect(&End{"a", p, true, true, nil}, Result{Err: ErrAborted})
		r.expect(&Init{"a", 5000, p, new(int64(8)), false}, Result{Producer: next})
		r.expect(&Init{"a", 5000, p, nil, false}, Result{Producer: next})
	}
}

func TestNewInstanceFencesAndIdleIDExpires(t *testing.T) {
	r, p := newRig(t, 3)
	successor := r.send(&Init{"a", 5000, NoProducer, nil, false})
	r.complete(Marker{Producer{7, 4}, 1, false})
	r.expect(&Init{"a", 5000, p, nil, false}, Result{Err: ErrFenced})
	r.advance(60_000)
	r.reload()
	r.expect(&Describe{"a"}, Result{Err: ErrUnknownID})
	if successor.Producer != (Producer{7, 5}) || r.machine.HeldBytes() != 0 {
		t.Errorf("successor %+v, %d bytes held", successor, r.machine.HeldBytes())
	}
}
