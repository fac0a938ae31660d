package clientsim

// Faults of single kinds of request reach states that faults of whole connections rarely hit: a commit that takes effect
// without a response, or a broker that answers pings and fails everything else.

import (
	"slices"
	"sync"
	"time"

	wire "ringlog/internal/nativewire"
)

type effect string

const (
	noEffect      effect = ""
	rejectRequest effect = "rejects"      // with an error that can be retried
	damageBatch   effect = "damages"      // on the way, so that its checksum fails
	loseResponse  effect = "cuts after"   // the broker has acted
	timeOut       effect = "times out"    // after the broker has acted
	delayResponse effect = "is slow with" // while other responses pass
)

var produceKinds = []wire.Kind{wire.KindProduce, wire.KindProduceMany}

var tamperedKinds = [][]wire.Kind{
	produceKinds, produceKinds, {wire.KindEndTxn}, {wire.KindTxnCommit}, {wire.KindInitProducer},
	{wire.KindCommitV2}, {wire.KindCommittedV2}, {wire.KindHeartbeat, wire.KindHeartbeatV2, wire.KindQueueHeartbeat}, {wire.KindFindCoordinator},
	{wire.KindMetadata}, {wire.KindListOffsets}, {wire.KindEpochEnd}, {wire.KindAcquire, wire.KindExchange}, {wire.KindAcknowledge},
}

type tampering struct {
	kinds   []wire.Kind
	effect  effect
	percent int
	delay   time.Duration
	dice    dice
}

// tamperings are those in force on all brokers.
type tamperings struct {
	sync.Mutex
	active []*tampering
}

// choose returns what happens to a request, or to a response.
func (t *tamperings) choose(h wire.Header, isRequest bool) (effect, time.Duration) {
	t.Lock()
	defer t.Unlock()
	for _, one := range t.active {
		if slices.Contains(one.kinds, h.Kind) && isRequest == (one.effect == rejectRequest || one.effect == damageBatch) && one.dice.chance(one.percent) {
			return one.effect, one.delay
		}
	}
	return noEffect, 0
}

func (w *world) tamper(r dice, within time.Duration) {
	<-time.After(r.between(0, within))
	length := r.between(time.Second, time.Minute)
	one := &tampering{
		kinds: pick(r, tamperedKinds...), effect: pick(r, rejectRequest, loseResponse, timeOut, delayResponse),
		percent: pick(r, 30, 100), delay: r.between(100*time.Millisecond, 20*time.Second), dice: r,
	}
	if one.effect == delayResponse && one.kinds[0] == wire.KindProduce { // those of a partition keep their order
		one.effect = damageBatch
	}
	w.logf("cluster: for %v it %s %d%% of %v (delay %v)", length, one.effect, one.percent, one.kinds, one.delay)
	stop := w.startTampering(one)
	<-time.After(length)
	stop()
	if one.effect == delayResponse {
		<-time.After(one.delay)
	}
}

func (w *world) startTampering(one *tampering) (stop func()) {
	t := &w.cluster.tamperings
	t.Lock()
	defer t.Unlock()
	t.active = append(t.active, one)
	return func() {
		t.Lock()
		defer t.Unlock()
		t.active = slices.DeleteFunc(t.active, func(other *tampering) bool { return other == one })
	}
}

// hideAcknowledgements has the brokers store records and report a timeout, from some seconds before it returns until stop.
func (w *world) hideAcknowledgements(r dice) (stop func()) {
	w.logf("cluster: records are stored, but their requests time out")
	stop = w.startTampering(&tampering{kinds: produceKinds, effect: timeOut, percent: 100, dice: w.dice("hidden acknowledgements")})
	<-time.After(r.between(3*time.Second, 30*time.Second))
	return stop
}

func failureFrame(h wire.Header, code wire.Code) []byte {
	h.Code = code
	return new(wire.Codec).AppendFrame(nil, h, &wire.Failure{Message: code.Error()})
}
