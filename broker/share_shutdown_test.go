package broker_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/group"
)

// hastyEngine lets no read wait, like an engine after Hasten. It gives up at a limit, so that a busy loop ends.
type hastyEngine struct {
	*brokertest.Engine
	hastened atomic.Int64
}

const hastenedReadsMax = 10_000

func (e *hastyEngine) Read(read *engine.Read) {
	if read.Wait > 0 && e.hastened.Add(1) < hastenedReadsMax {
		read.Wait = 0
	}
	e.Engine.Read(read)
}

func TestWaitingShareFetchDoesNotSpinDuringShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &hastyEngine{Engine: brokertest.NewEngine()}
		b, _ := brokertest.Start(t, store, brokertest.Options{Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		topic, _ := b.Image().Topic("orders")
		check := func(_ any, err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		check(b.FindGroupCoordinator(t.Context(), "g"))
		settle()
		check(b.ShareHeartbeat(t.Context(), &group.ShareHeartbeat{GroupID: "g", MemberID: "m", Names: []string{"orders"}}))
		session, err := b.Queues().OpenSession("g")
		check(session, err)
		defer session.Close()
		records := session.Fetch(t.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{{Topic: topic.ID}}, RecordsMax: 1, BytesMax: 1, Wait: time.Second})
		records.Release()
		if reads := store.hastened.Load(); len(records.Parts) > 0 || reads == 0 || reads > 1000 {
			t.Errorf("waiting for a second took %d reads, and returned %+v", reads, records.Parts)
		}
	})
}
