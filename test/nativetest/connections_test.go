package nativetest

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestConnections(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{},
		dialPassesRefusingSeed,
		handshakeIsBounded,
		wrongProtocolFails,
		canceledRequestSparesOthers,
		brokenHandshakeIsRetried,
		truncatedFrameIsReadAgain,
		longestTimeoutsWork,
		lookupKeepsRetryTimeout,
		metadataOutageSparesKnownTopics,
		missingTopicIsFoundLater,
		readingCreatesNoTopic,
		concurrentCreationOnDemand,
		manyConcurrentCalls,
		seedLeadsToNewAddresses,
	)
}

// A seed that refuses connections must not keep Dial from the next one.
func dialPassesRefusingSeed(f *fixture) {
	const down = "down.invalid:1"
	f.setDialRule(func(_ context.Context, address string) (string, error) {
		if address == down {
			return "", errors.New("connection refused")
		}
		return address, nil
	})
	c, err := client.Dial(f.ctx, client.Config{Brokers: []string{down, f.cluster.NativeAddrs()[0]}, DialContext: f.dial})
	f.check(err)
	c.Close()
}

// A peer that accepts the connection and never answers the handshake must not hang Dial.
func handshakeIsBounded(f *fixture) {
	_, release := f.holdResponses(wire.KindHello)
	defer release()
	_, err := client.Dial(f.ctx, client.Config{Brokers: f.cluster.NativeAddrs(), DialContext: f.dial, BrokerTimeout: 200 * time.Millisecond})
	f.wantErr(err, client.ErrUnavailable)
}

// The port of another protocol, or TLS on a plain port, must give an error and no endless wait.
func wrongProtocolFails(f *fixture) {
	for _, config := range []client.Config{{Brokers: f.cluster.KafkaAddrs()}, {Brokers: f.cluster.NativeAddrs(), TLS: &tls.Config{}}} {
		_, err := client.Dial(f.ctx, config)
		f.wantErr(err, client.ErrUnavailable)
	}
}

// A canceled request must not close the connection that other requests share, or wait behind them.
func canceledRequestSparesOthers(f *fixture) {
	f.create(1)
	held, release := f.holdResponses(wire.KindListOffsets)
	defer release()
	lookUp := func(ctx context.Context) error {
		_, err := f.Offsets(ctx, f.name, client.Latest())
		return err
	}
	other := inBackground(func() error { return lookUp(f.ctx) })
	f.await("the first request", func() bool { return held.Load() == 1 })
	f.wantErr(lookUp(f.within(20*time.Millisecond)), context.DeadlineExceeded)
	release()
	f.check(f.receive(other))
	if failures := f.Stats().ConnectionFailures; failures != 0 {
		f.Errorf("%d connections failed", failures)
	}
}

// A connection that breaks during its handshake must be retried, whatever the Acks, and cost no record.
func brokenHandshakeIsRetried(f *fixture) {
	f.create(1)
	for n, acks := range []client.Acks{client.AcksAll, client.AcksLeader, client.AcksNone} {
		p := f.producer(client.ProducerConfig{Acks: acks})
		f.loseResponses(wire.KindHello, 2)
		f.send(p, n, n+1)
		f.check(p.Close(f.ctx))
	}
	f.wantLog(0, 1, 2)
}

// A connection that ends inside a frame must not deliver part of it, or skip the rest.
func truncatedFrameIsReadAgain(f *fixture) {
	f.create(1)
	f.store(0, 0, 100)
	var cuts atomic.Int64
	f.setRule(func(p *frame) bool {
		if p.Kind != wire.KindRecords || cuts.Add(1) > 3 {
			return true
		}
		_, _ = p.link.client.Write(p.bytes[:len(p.bytes)*int(cuts.Load())/4])
		p.link.cut()
		return false
	})
	f.wantNext(f.consumer(client.ConsumerConfig{}), span(0, 100)...)
}

// The longest durations mean "no limit", and must not overflow into timeouts that end at once.
func longestTimeoutsWork(f *fixture) {
	const forever = time.Duration(math.MaxInt64)
	f = f.another(client.Config{RetryTimeout: forever, BrokerTimeout: forever})
	f.create(1)
	p := f.producer(client.ProducerConfig{MaxBlock: forever, DeliveryTimeout: forever, BufferBytes: 100})
	f.loseResponses(wire.KindProduce, 1)
	f.send(p, 0, 10)
	f.check(p.Flush(f.ctx))
	f.wantNext(f.member(client.ConsumerConfig{MaxPollInterval: forever}), span(0, 10)...)
}

// A lookup that keeps failing must end at RetryTimeout, and name the cause.
func lookupKeepsRetryTimeout(f *fixture) {
	f.create(1)
	impatient := f.another(client.Config{RetryTimeout: 300 * time.Millisecond})
	impatient.rejectRequests(wire.KindListOffsets, wire.CodeNotLeader)
	f.await("a timeout that names the cause", func() bool {
		_, err := impatient.Offsets(f.ctx, f.name, client.Latest())
		f.wantErr(err, client.ErrTimeout)
		return errors.Is(err, wire.CodeNotLeader)
	})
}

// While metadata cannot be loaded, the topics that are already known must stay usable.
func metadataOutageSparesKnownTopics(f *fixture) {
	f.create(1)
	p, c := f.producer(client.ProducerConfig{}), f.consumer(client.ConsumerConfig{})
	rejected := f.rejectRequests(wire.KindMetadata, wire.CodeUnavailable)
	f.cutAll()
	f.await("a failed refresh", func() bool { return rejected.Load() > 0 })
	f.send(p, 0, 3)
	f.wantNext(c, 0, 1, 2)
}

// A topic that was missing once must not be remembered as missing.
func missingTopicIsFoundLater(f *fixture) {
	p := f.producer(client.ProducerConfig{})
	_, err := p.Produce(f.ctx, f.numbered(0))
	f.wantErr(err, client.ErrUnknownTopic)
	f.another(client.Config{}).create(1)
	_, err = p.Produce(f.ctx, f.numbered(1))
	f.check(err)
	f.wantLog(1)
}

// Reading or describing a missing topic must not create it.
func readingCreatesNoTopic(f *fixture) {
	_, err := f.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{f.name}, Group: f.name})
	f.wantErr(err, client.ErrUnknownTopic)
	_, err = f.Offsets(f.ctx, f.name, client.Latest())
	f.wantErr(err, client.ErrUnknownTopic)
	f.create(1)
}

// Producers that create the same topic on demand must all succeed.
func concurrentCreationOnDemand(f *fixture) {
	var results []<-chan error
	for range 4 {
		p := f.another(client.Config{}).producer(client.ProducerConfig{AutoCreateTopics: true})
		results = append(results, inBackground(func() error {
			_, err := p.Produce(f.ctx, f.numbered(7))
			return err
		}))
	}
	for _, result := range results {
		f.check(f.receive(result))
	}
	f.wantLog(7, 7, 7, 7)
}

// More concurrent calls than a connection serves at once must all succeed.
func manyConcurrentCalls(f *fixture) {
	f.create(1)
	var calls []<-chan error
	for range 200 {
		calls = append(calls, inBackground(func() error {
			_, err := f.CommittedOffsets(f.ctx, f.name, f.name)
			return err
		}))
	}
	for _, call := range calls {
		f.check(f.receive(call))
	}
}

// When every known broker has gone, the client must find the new addresses through its seed.
func seedLeadsToNewAddresses(f *fixture) {
	const seed = "seed.invalid:1"
	moved := servertest.Start(f, servertest.Options{Logger: slog.New(slog.DiscardHandler)})
	serveFrom := func(live string) {
		f.setDialRule(func(_ context.Context, address string) (string, error) {
			if address != seed && address != live {
				return "", errors.New("connection refused")
			}
			return live, nil
		})
	}
	serveFrom(f.cluster.NativeAddrs()[0])
	c, err := client.Dial(f.ctx, client.Config{Brokers: []string{seed}, DialContext: f.dial, Logger: slog.New(slog.DiscardHandler)})
	f.check(err)
	defer c.Close()
	f.another(client.Config{Brokers: moved.NativeAddrs()}).create(1)
	serveFrom(moved.NativeAddrs()[0])
	f.cutAll()
	_, err = c.Offsets(f.ctx, f.name, client.Latest())
	f.check(err)
}
