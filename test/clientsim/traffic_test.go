package clientsim

// Rules for the frames of one connection. They catch a fault where it begins, if its harm needs a rare second one.

import (
	"slices"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	// pastTheEnd is an offset that no log reaches.
	pastTheEnd = 1 << 40
	// producerPauseMin is how long a producer must have been idle to assume that the broker has forgotten it.
	producerPauseMin = 6 * time.Second
)

// traffic is what a broker has received on one connection.
type traffic struct {
	*process
	manners *manners
	last    atomic.Pointer[time.Time] // request

	// Used by the connection's reader only.
	heartbeat, commit time.Time
	batches           map[wire.Partition]batchArrival
	leaveDelayed      bool
}

type batchArrival struct {
	at         time.Time
	afterPause bool
}

func newTraffic(m *manners) *traffic {
	return &traffic{process: m.process, manners: m, batches: map[wire.Partition]batchArrival{}}
}

func (t *traffic) noteRequest(h wire.Header, body []byte) {
	t.manners.noteRequest(h)
	t.last.Store(new(time.Now()))
	switch h.Kind {
	case wire.KindHeartbeat, wire.KindHeartbeatV2, wire.KindQueueHeartbeat:
		t.checkOrder("a heartbeat", &t.heartbeat)
	case wire.KindCommitV2:
		t.checkOffsets(decode[wire.GroupOffsetsV2](t.world, body).Positions)
		if !t.heartbeat.IsZero() { // the connection is a member's own
			t.checkOrder("a commit", &t.commit)
		}
	case wire.KindTxnCommit:
		t.checkOffsets(decode[wire.TxnCommit](t.world, body).Offsets.Positions)
	case wire.KindProduce:
		t.checkBatch(decode[wire.Produce](t.world, body))
	case wire.KindProduceMany:
		clear(t.batches)
	}
}

func decode[T any, M interface {
	*T
	wire.Message
}](w *world, body []byte) M {
	request := M(new(T))
	w.must(new(wire.Codec).Decode(body, request))
	return request
}

// checkOrder is for requests that a broker serves concurrently, so that a member has to wait for the response to one
// before it sends the next. An outage can hold a request back until the client has given it up.
func (t *traffic) checkOrder(what string, last *time.Time) {
	if t.world.routine && time.Since(*last) < 2*t.latency {
		t.world.failf("overtaking", "%s sent %s before it had the response to the last one", t.name, what)
	}
	*last = time.Now()
}

// checkBatch wants the first batch after a pause to go alone. A broker that has forgotten the idle producer would
// otherwise store the second one even if it has rejected the first. A narrow link and a new leader can make a busy
// partition look idle.
func (t *traffic) checkBatch(request *wire.Produce) {
	if request.Acks == 0 || t.world.cluster.size > 1 || t.host.isNarrow() {
		return
	}
	last, known := t.batches[request.Partition]
	t.batches[request.Partition] = batchArrival{time.Now(), known && time.Since(last.at) > producerPauseMin}
	if last.afterPause {
		t.checkOrder("the second batch after a pause", &last.at)
	}
}

func (t *traffic) checkOffsets(positions []wire.Position) {
	if slices.ContainsFunc(positions, func(p wire.Position) bool { return p.Offset >= pastTheEnd }) {
		t.world.failf("skipped", "%s commits an offset past the end of the log", t.name)
	}
}

// checkClientIsHeard precedes a push of records, which would hide from the client that its own bytes do not arrive.
func (t *traffic) checkClientIsHeard() {
	const fetchWait = 5 * time.Second // a fetch that began earlier may still be waiting
	if silence := time.Since(*t.last.Load()); silence > t.config.BrokerTimeout+fetchWait {
		t.world.failf("one-way connection", "a broker pushes records to %s, %v after its last request", t.name, silence)
	}
}

// delayLeave rejects a member's first attempt to leave, as a coordinator does that is just moving. In a cluster, real
// moves could add to that.
func (t *traffic) delayLeave(h wire.Header, body []byte) effect {
	if h.Kind != wire.KindHeartbeat || !t.world.cluster.delaysLeaves || t.leaveDelayed || decode[wire.Heartbeat](t.world, body).Member.Epoch >= 0 {
		return noEffect
	}
	t.leaveDelayed = true
	return rejectRequest
}
