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

var tamperedKinds = [][]wire.Kind{
	{wire.KindProduce, wire.KindProduceMany}, {wire.KindProduce, wire.KindProduceMany}, {wire.KindEndTxn}, {wire.KindTxnCommit}, {wire.KindInitProducer},
	{wire.KindCommitV2}, {wire.KindCommittedV2}, {wire.KindHeartbeat, wire.KindHeartbeatV2, wire.KindQueueHeartbeat}, {wire.KindFindCoordinator},
	{wire.KindMetadata}, {wire.KindListOffsets}, {wire.KindEpochEnd}, {wire.KindAcquire}, {wire.KindAcknowledge},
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
	t := &w.cluster.tamperings
	t.Lock()
	t.active = append(t.active, one)
	t.Unlock()
	<-time.After(length)
	t.Lock()
	t.active = slices.DeleteFunc(t.active, func(other *tampering) bool { return other == one })
	t.Unlock()
	if one.effect == delayResponse {
		<-time.After(one.delay)
	}
}

func failureFrame(h wire.Header, code wire.Code) []byte {
	h.Code = code
	return new(wire.Codec).AppendFrame(nil, h, &wire.Failure{Message: code.Error()})
}
