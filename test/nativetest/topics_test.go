package nativetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestTopicsAndMetadata(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{Nodes: 3},
		createTopicSurvivesLostResponse,
		concurrentCreationsHaveOneWinner,
		repeatedTokenGetsNewID,
		unusedTopicsAreForgotten,
		producerKeepsTopicOfClosedPattern,
		abandonedLookupIsFinishedLater,
	)
}

// A retried CreateTopic must not report the topic that it has just created as somebody else's, or the reverse.
func createTopicSurvivesLostResponse(f *fixture) {
	for _, want := range []error{nil, client.ErrTopicExists} {
		left := f.loseResponses(wire.KindCreateTopicV2, 1)
		f.wantErr(f.CreateTopic(f.ctx, f.name, client.TopicConfig{}), want)
		if left.Load() != 0 {
			f.Error("no response was lost")
		}
	}
}

// Of programs that create one name at once and all lose a response, exactly one must succeed.
func concurrentCreationsHaveOneWinner(f *fixture) {
	var results []<-chan error
	for _, address := range f.cluster.NativeAddrs() {
		program := f.another(client.Config{Brokers: []string{address}})
		program.loseResponses(wire.KindCreateTopicV2, 1)
		results = append(results, inBackground(func() error { return program.CreateTopic(f.ctx, f.name, client.TopicConfig{}) }))
	}
	winners := 0
	for _, result := range results {
		if err := f.receive(result); err == nil {
			winners++
		} else {
			f.wantErr(err, client.ErrTopicExists)
		}
	}
	if winners != 1 {
		f.Errorf("%d programs have created the topic", winners)
	}
}

// A creation that is repeated after the topic's deletion must not bring back the topic's ID.
func repeatedTokenGetsNewID(f *fixture) {
	f.setRule(func(p *frame) bool {
		if p.request && p.Kind == wire.KindCreateTopicV2 {
			copy(p.bytes[len(p.bytes)-16:], "always one token")
		}
		return true
	})
	ids := map[[16]byte]bool{}
	for range 2 {
		f.create(1)
		topic, err := f.DescribeTopic(f.ctx, f.name)
		f.check(errors.Join(err, f.DeleteTopic(f.ctx, f.name)))
		ids[topic.ID] = true
	}
	if len(ids) != 2 {
		f.Error("both topics had the same ID")
	}
}

// Topics that are missing or deleted, or that only a closed pattern selected, must not stay in every later refresh.
func unusedTopicsAreForgotten(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	p := f.producer(client.ProducerConfig{})
	for n := range 50 {
		_, err := p.Produce(f.ctx, client.Record{Topic: fmt.Sprint(f.name, "-missing-", n)})
		f.wantErr(err, client.ErrUnknownTopic)
	}
	f.sibling("-matched").create(1)
	f.check(f.consumer(client.ConsumerConfig{TopicPattern: f.name + "-m.*d"}).Close(f.ctx))
	deleted := f.sibling("-deleted")
	deleted.create(1)
	deleted.store(0, 0, 1)
	reader := deleted.consumer(client.ConsumerConfig{})
	f.check(errors.Join(f.DeleteTopic(f.ctx, deleted.name), reader.Close(f.ctx)))

	var refreshed atomic.Bool
	f.setRule(func(p *frame) bool {
		if p.request && p.Kind == wire.KindMetadata && bytes.Contains(p.bytes, []byte(f.name+"-last")) && bytes.Count(p.bytes, []byte(f.name)) == 2 {
			refreshed.Store(true)
		}
		return true
	})
	last := f.sibling("-last")
	last.create(1)
	last.store(0, 0, 1)
	f.cutAll()
	f.await("a refresh of only the two topics in use", refreshed.Load)
}

// A producer must keep a topic that the client first loaded for a pattern.
func producerKeepsTopicOfClosedPattern(f *fixture) {
	f.create(1)
	c, p := f.consumer(client.ConsumerConfig{TopicPattern: f.name}), f.producer(client.ProducerConfig{})
	f.rejectRequests(wire.KindProduce, wire.CodeNotLeader)
	f.send(p, 0, 1)
	f.check(c.Close(f.ctx))
	other := f.sibling("-other") // its deletion has the producer look at the metadata again
	other.create(1)
	_, err := f.DescribeTopic(f.ctx, other.name)
	f.check(err)
	other.deleteTopic()
	f.heal()
	f.check(p.Flush(f.ctx))
	f.wantLog(0)
}

// A caller whose deadlines are shorter than a lookup must get the topic from a later refresh.
func abandonedLookupIsFinishedLater(f *fixture) {
	f.create(1)
	ended, cancel := context.WithCancel(f.ctx)
	cancel()
	_, err := f.DescribeTopic(ended, f.name)
	f.wantErr(err, context.Canceled)
	f.cutAll() // causes a refresh
	f.await("the topic", func() bool {
		_, err := f.DescribeTopic(ended, f.name)
		return err == nil
	})
}
