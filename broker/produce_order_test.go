package broker_test

import (
	"errors"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
)

// A client may split a batch that is too large and send it again, so the next one must not be stored first.
func TestBatchTooLargeForMemoryIsNotOvertaken(t *testing.T) {
	b, _ := brokertest.Start(t, simulatedEngine(t), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, map[string]string{"max.message.bytes": "10000000"})
	var large record.Builder
	large.Reset(record.BuilderOptions{Idempotent: true, ProducerID: sequencedRecord(0).ProducerID()})
	large.Append(time.Now().UnixMilli(), nil, make([]byte, 3<<20))
	first, err := large.Build()
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		batch record.Batch
		want  error
	}{{plainRecord(), nil}, {first, buffer.ErrTooLarge}, {sequencedRecord(1), replica.ErrOutOfOrderSequence}, {sequencedRecord(0), nil}} {
		p := startProduce(b, step.batch)
		<-p.done
		if err := p.Parts[0].Err; !errors.Is(err, step.want) {
			t.Fatalf("batch %d: got %v, want %v", i, err, step.want)
		}
	}
}

func TestSuccessorsOfARejectedBatchAreRetriable(t *testing.T) {
	inFrontend := func(name string, err error) func(*clusterRig) {
		return func(c *clusterRig) {
			unresolved := func(p *broker.Produce) { p.Parts[0].Topic, p.Parts[0].TopicName, p.Parts[0].Err = nil, name, err }
			c.expectError(c.nodes[1].send(sequencedRecord(1), unresolved).result(), err)
		}
	}
	for name, rejectSequence1 := range map[string]func(*clusterRig){
		"unknown topic":    inFrontend("orders", broker.ErrUnknownTopic),
		"unknown topic id": inFrontend("", broker.ErrUnknownTopicID),
		"corrupt in transit": func(c *clusterRig) {
			batch := sequencedRecord(1)
			batch[len(batch)-1]++
			c.expectError(c.nodes[1].send(batch).result(), record.ErrCorrupt)
		},
		"not leader": func(c *clusterRig) {
			c.elect("orders", 2)
			c.expectError(c.nodes[1].send(sequencedRecord(1)).result(), broker.ErrReplicaNotLeader)
			c.elect("orders", 1)
		},
		"timed out and truncated": func(c *clusterRig) {
			c.nodes[1].frames.shut()
			batch := sequencedRecord(1)
			hasty := func(p *broker.Produce) { p.Timeout, p.Consumed = time.Millisecond, func() { clear(batch) } }
			c.expectError(c.nodes[1].send(batch, hasty).result(), broker.ErrReplicationTimedOut)
			c.elect("orders", 2)
			c.heal()
			c.check(c.nodes[2].send(plainRecord()).result())
			c.elect("orders", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				send := func(sequence int32) error { return c.nodes[1].send(sequencedRecord(sequence)).result() }
				c.check(send(0))
				rejectSequence1(c)
				c.expectError(send(3), broker.ErrOutOfOrderSequence) // 2 was never sent
				for sequence := int32(2); sequence <= 5; sequence++ {
					c.expectError(send(sequence), broker.ErrAwaitingPredecessor)
				}
				for sequence := int32(1); sequence <= 5; sequence++ {
					c.check(send(sequence))
				}
			})
		})
	}
}

// A recreated topic is an empty log that a producer enters in the middle of its sequence.
func TestProducerContinuesInAnEmptyLog(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		var sequence broker.Sequence
		connection := func(p *broker.Produce) { p.Sequence = &sequence }
		send := func(number int32) error { return c.nodes[1].send(sequencedRecord(number), connection).result() }
		for range 2 { // a retry does not overtake a predecessor that is rejected again
			unknown := func(p *broker.Produce) { p.Parts[0].Err = broker.ErrUnknownTopic }
			c.expectError(c.nodes[1].send(sequencedRecord(7), connection, unknown).result(), broker.ErrUnknownTopic)
			c.expectError(send(8), broker.ErrAwaitingPredecessor)
		}
		for _, number := range []int32{7, 8, 9, 8} {
			c.expectError(send(number), broker.ErrAwaitingPredecessor)
		}
		for _, number := range []int32{7, 8, 9, 7} {
			c.check(send(number))
		}
		c.expectBatches(c.nodes[1].fetch(0), 0, 1, 2)
	})
}

// The connection still suspects the batches after an old rejection when the topic is recreated.
func TestProducerContinuesInARecreatedTopicAfterAnEarlierRejection(t *testing.T) {
	b, _ := brokertest.Start(t, simulatedEngine(t), brokertest.Options{})
	var sequence broker.Sequence
	expect := func(number int32, want error) {
		t.Helper()
		p := startProduce(b, sequencedRecord(number), func(p *broker.Produce) { p.Sequence, p.Parts[0].TopicName = &sequence, "orders" })
		if <-p.done; !errors.Is(p.Parts[0].Err, want) {
			t.Fatalf("sequence %d: got %v, want %v", number, p.Parts[0].Err, want)
		}
	}
	expect(0, broker.ErrUnknownTopic)
	old := brokertest.CreateTopic(t, b, "orders", 1, nil)
	expect(0, nil)
	expect(1, nil)
	if _, err := b.DeleteTopics(t.Context(), []meta.TopicID{old.ID}); err != nil {
		t.Fatal(err)
	}
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	expect(2, broker.ErrAwaitingPredecessor)
	expect(2, nil)
}
