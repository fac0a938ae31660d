package broker_test

import (
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/meta"
	"ringlog/record"
)

// backdated returns two records whose timestamps do not show when they were produced.
func backdated() record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	b.Append(1, nil, nil)
	b.Append(1, nil, nil)
	batch, _ := b.Build()
	return batch
}

// The position is 4 and each "produce" adds two records. A log that ends at 2 is what a power loss leaves.
func TestStandalonePositionWithoutAnEpoch(t *testing.T) {
	for steps, want := range map[string]string{
		"produce reset restart produce produce":                            "2-5#1",
		"join restart produce reset restart produce claim restart produce": "2-5#1",
		"join restart produce reset restart produce restart produce":       "2-5#1",
		"produce join restart produce reset restart restart produce":       "4-5#1",
		"join produce restart produce reset restart claim restart produce": "4-5#1",
	} {
		t.Run(steps, func(t *testing.T) {
			directory, controller := t.TempDir(), brokertest.NewController()
			b, stop := startOnDisk(t, directory, controller, engine.JournalBytesMin)
			defer func() { stop() }()
			n := &rigNode{Broker: b}
			q := queueRig{&clusterRig{T: t, nodes: [4]*rigNode{2: n}}, broker.SharePartition{Topic: brokertest.CreateTopic(t, b, "orders", 1, nil).ID}}
			join := func() {
				eventually(t, "the queue has a member", func() bool {
					_, err := n.FindGroupCoordinator(t.Context(), queueID)
					if err == nil {
						_, err = q.heartbeat("m", group.JoinEpoch, "orders")
					}
					return err == nil
				})
			}
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "produce":
					q.check(n.send(backdated()).result())
				case "join":
					join()
				case "reset":
					join()
					q.resetWithoutEpoch(4)
				case "claim":
					join()
					loaded, err := broker.AskGroup[*group.ShareLoaded](t.Context(), n.Broker, queueID, &group.LoadShare{GroupID: queueID, Topic: q.orders.Topic, Token: 1})
					q.check(err)
					q.check(loaded.Err)
				case "restart":
					stop()
					n.Broker, stop = startOnDisk(t, directory, controller, engine.JournalBytesMin)
				}
			}
			join()
			q.worker(2).expect(time.Minute, want)
		})
	}
}

func TestPositionWithoutAnEpochGoesBackToNewerRecords(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.produce("a", "b")
		q.resetWithoutEpoch(5)
		q.elect("orders", 3)
		q.elect("orders", 1)
		q.check(q.nodes[1].send(backdated()).result())
		q.check(q.nodes[1].send(backdated()).result())
		q.elect(meta.OffsetsTopic, 3)
		q.worker(1).expect(time.Second, "2-5#1")
	})
}
