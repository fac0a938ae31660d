package replica

import (
	"testing"
	"time"

	"ringlog/engine"
)

func TestPausedExpiryKeepsProducers(t *testing.T) {
	l := newTestLog(t, Options{ProducerExpiration: time.Minute})
	l.produce(from(1, 0, 0, 1))
	l.commit()
	l.now += time.Hour.Milliseconds()
	retry := &engine.Append{Batch: from(1, 0, 0, 1).at(0)}
	l.requests[retry] = 1
	l.expect(l.step(engine.Event{Kind: engine.EventProduce, Append: retry, ExpiryPaused: true}), "answer 1: 0")
}
