package securitytest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/client"
	"ringlog/meta"
)

// warningHook passes each line of a client's log to a function.
type warningHook func(line string)

func (h warningHook) Write(line []byte) (int, error) {
	h(string(line))
	return len(line), nil
}

// Without Describe, a topic leaves the client's metadata as a deleted one does, but the broker keeps its state.
func TestNativeClientResumesAfterAccessReturns(t *testing.T) {
	t.Parallel()
	f := start(t)
	granted := rights{topic: meta.OpAll, group: meta.OpRead, txn: meta.OpWrite}
	f.grant(granted)
	c := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), SASL: scramUser("alice"), Logger: slog.New(slog.DiscardHandler)}))
	defer c.Close()
	valued := func(value string) client.Record { return client.Record{Topic: name, Value: []byte(value)} }
	wantDenied := func(operation string, err error) {
		t.Helper()
		if !errors.Is(err, client.ErrDenied) {
			t.Errorf("%s: got error %v", operation, err)
		}
	}
	wantValues := func(consumer *client.Consumer, values ...string) {
		t.Helper()
		for _, want := range values {
			records, err := consumer.Poll(f.ctx)
			for errors.Is(err, client.ErrDenied) {
				records, err = consumer.Poll(f.ctx)
			}
			if got := string(must(records, err)[0].Value); got != want {
				t.Fatalf("read %q, want %q", got, want)
			}
		}
	}

	producer := must(c.NewProducer(f.ctx, client.ProducerConfig{}))
	transactional := must(c.NewProducer(f.ctx, client.ProducerConfig{TransactionalID: name, TransactionTimeout: 5 * time.Minute}))
	lingering := must(c.NewProducer(f.ctx, client.ProducerConfig{Linger: time.Hour, DeliveryTimeout: 2 * time.Hour}))
	named := must(c.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{name}, MaxPollRecords: 1}))
	matching := must(c.NewConsumer(f.ctx, client.ConsumerConfig{TopicPattern: name, MaxPollRecords: 1}))
	member := must(c.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{name}, Group: name, ManualCommit: true}))
	must(producer.Produce(f.ctx, valued("a")))
	for _, consumer := range []*client.Consumer{named, matching, member} {
		wantValues(consumer, "a")
	}
	must(transactional.Produce(f.ctx, valued("b")))
	buffered := make(chan error, 1)
	check(lingering.ProduceAsync(f.ctx, valued("never"), func(_ client.Result, err error) { buffered <- err }))

	f.grant(rights{group: meta.OpRead, txn: meta.OpWrite})
	must(c.NewConsumer(f.ctx, client.ConsumerConfig{TopicPattern: "none"})) // reloads the metadata
	wantDenied("a buffered record", <-buffered)
	wantDenied("Commit", member.Commit(f.ctx))
	_, err := named.Poll(f.ctx)
	if wantDenied("Poll", err); errors.Is(err, client.ErrUnknownTopic) {
		t.Errorf("Poll: got error %v", err)
	}
	idle, cancel := context.WithTimeout(f.ctx, 300*time.Millisecond) // also lets the producers see the metadata
	defer cancel()
	for idle.Err() == nil {
		_, _ = matching.Poll(idle)
	}

	f.grant(granted)
	must(transactional.Produce(f.ctx, valued("c")))
	check(transactional.CommitTransaction(f.ctx))
	if result := must(producer.Produce(f.ctx, valued("d"))); result.Offset < 3 {
		t.Fatalf("the new record was taken for a duplicate: %+v", result)
	}
	wantValues(named, "b", "c", "d")
	wantValues(matching, "b", "c", "d")
}

func TestNativeClientReportsRejectedPassword(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.grant(rights{topic: meta.OpAll})
	var rejected atomic.Bool
	warned := make(chan struct{}, 100)
	config := client.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), BrokerTimeout: 3 * time.Second}
	config.SASL = scram.Sha256(func(context.Context) (scram.Auth, error) {
		if rejected.Load() {
			return scram.Auth{User: "alice", Pass: "outdated"}, nil
		}
		return scram.Auth{User: "alice", Pass: password}, nil
	})
	config.Logger = slog.New(slog.NewTextHandler(warningHook(func(line string) {
		if strings.Contains(line, "authentication failed") {
			warned <- struct{}{}
		}
	}), nil))
	config.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != f.server.NativeAddr() {
			return nil, errors.New("this broker is down")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	c := must(client.Dial(f.ctx, config))
	defer c.Close()
	producer := must(c.NewProducer(f.ctx, client.ProducerConfig{}))
	consumer := must(c.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{name}}))

	rejected.Store(true)
	config.Brokers = append(config.Brokers, "down:1")
	if _, err := client.Dial(f.ctx, config); !errors.Is(err, client.ErrAuthentication) {
		t.Errorf("Dial: got error %v", err)
	}
	check(producer.ProduceAsync(f.ctx, client.Record{Topic: name}, nil))
	go func() {
		<-warned
		rejected.Store(false)
	}()
	must(consumer.Poll(f.ctx))
	check(producer.Close(f.ctx))
}
