// Package client is the Go client for Ringlog's native protocol.
//
// [Dial] returns a [Client], which creates topics, a [Producer] or a [Consumer]. Topics, consumer groups
// and committed offsets are shared with Kafka clients. Leader changes and broker restarts are retried
// internally, without duplicating or reordering records.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"ringlog/internal/auth/securedial"
	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

const clientIDBytesMax = 1024

// Config configures a Client.
type Config struct {
	// Brokers are native addresses (host:port) of one or more brokers. The others are discovered.
	Brokers []string
	// ClientID names the application in group descriptions. Default "ringlog-go".
	ClientID string
	// RetryTimeout bounds how long an operation is retried, unless its context ends first. Default 30 s.
	RetryTimeout time.Duration
	// ReadUncommitted also gives consumers the records of open and aborted transactions, and makes a start at
	// Latest() the high watermark instead of the last stable offset.
	ReadUncommitted bool
	// ReadCommitted states the default. It cannot be combined with ReadUncommitted.
	ReadCommitted bool
	// BrokerTimeout is how long a broker may stay silent before its connection is replaced. A slow connection whose
	// bytes still move is not silent. Default 10 s.
	BrokerTimeout time.Duration
	// DialContext opens connections. The default is that of net.Dialer.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS, if set, encrypts connections. An empty ServerName means the host of each broker.
	TLS *tls.Config
	// SASL, if set, authenticates connections with a mechanism from the plain, scram or oauth package of franz-go.
	SASL sasl.Mechanism
	// Logger receives warnings about failures that the client keeps retrying, each at most once in 30 s. The default is
	// slog.Default(). To turn them off, pass slog.New(slog.DiscardHandler).
	Logger *slog.Logger
	// Hooks trace or measure records.
	Hooks Hooks
}

func (c *Config) check() error {
	switch {
	case len(c.Brokers) == 0:
		return errors.New("Config.Brokers is empty")
	case c.ReadCommitted && c.ReadUncommitted:
		return errors.New("Config sets both ReadCommitted and ReadUncommitted")
	}
	for _, address := range c.Brokers {
		if err := checkAddress(address); err != nil && c.DialContext == nil { // another dialer may have its own kind of address
			return err
		}
	}
	return cmp.Or(
		checkLength("ClientID", c.ClientID, clientIDBytesMax),
		checkTimeout("RetryTimeout", c.RetryTimeout),
		checkTimeout("BrokerTimeout", c.BrokerTimeout),
	)
}

// Record is a record to produce, or one that was consumed.
type Record struct {
	Topic string
	// Partition is ignored by a Producer unless ProducerConfig.ManualPartition is set.
	Partition int32
	// AppendTime is set on a consumed record whose Timestamp is the broker's (LogAppendTime).
	AppendTime bool
	// Offset is set on consumed records.
	Offset int64
	// Key and Value may be nil, which differs from empty.
	Key, Value []byte
	Headers    []Header
	// Timestamp has millisecond precision. When producing, zero means now.
	Timestamp time.Time
}

// Header is a record header.
type Header = record.Header

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String returns "topic-partition".
func (p TopicPartition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

// Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	config   Config
	ctx      context.Context // ends with Close
	cancel   context.CancelCauseFunc
	running  sync.WaitGroup
	conns    *pool
	metadata metadataCache
	link     link
	log      logger
	counters counters

	readers   registry[*func(context.Context) error] // closes consumers and workers
	producers registry[*Producer]
	closed    chan struct{} // closed when the first Close returns
}

// Dial connects to a cluster. It tries config.Brokers in order, passes one that is silent for a second, and fails if
// none responds within RetryTimeout.
func Dial(ctx context.Context, config Config) (*Client, error) {
	if err := config.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	config.Brokers = slices.Clone(config.Brokers)
	config.ClientID = cmp.Or(config.ClientID, "ringlog-go")
	config.RetryTimeout = cmp.Or(config.RetryTimeout, 30*time.Second)
	config.BrokerTimeout = cmp.Or(config.BrokerTimeout, 10*time.Second)
	if config.DialContext == nil {
		config.DialContext = new(net.Dialer).DialContext
	}
	config.DialContext = securedial.Config{TLS: config.TLS, SASL: config.SASL}.Native(watchReads(config.DialContext))
	c := &Client{config: config, log: logger{out: config.Logger}, closed: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.conns = newPool(c.ctx, c, c.metadata.onPush)
	c.metadata.init(c.conns, config.Brokers)
	if err := c.loadFromSeeds(ctx); err != nil {
		c.Close()
		return nil, err
	}
	c.running.Go(func() { c.metadata.run(c.ctx) })
	first := rand.IntN(1 << 20) // spreads the clients over the brokers
	for i := range watchedBrokers {
		c.running.Go(func() { c.metadata.watchBroker(c.ctx, first+i) })
	}
	return c, nil
}

// loadFromSeeds gets the first metadata.
func (c *Client) loadFromSeeds(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, c.config.RetryTimeout, ErrTimeout)
	defer cancel()
	var last, rejected error
	for _, address := range c.config.Brokers {
		switch err := c.metadata.refreshFrom(ctx, address); {
		case err == nil:
			return nil
		case errors.Is(err, errLoginRequired): // on later connections these are retried, as credentials may be rotating
			rejected = errLoginRequired
		case errors.Is(err, ErrAuthentication):
			rejected = ErrAuthentication
		case ctx.Err() != nil:
			return cmp.Or(rejected, withLastError(fmt.Errorf("%w: no metadata from %s", context.Cause(ctx), address), last))
		default:
			last = err
		}
	}
	return cmp.Or(rejected, last)
}

// retry calls attempt until it succeeds, fails permanently, or the time is up.
func (c *Client) retry(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, c.config.RetryTimeout, ErrTimeout)
	defer cancel()
	var last error
	var delay backoff
	for {
		err := attempt(ctx)
		interrupted := ctx.Err() != nil && errors.Is(err, context.Cause(ctx))
		if interrupted && last != nil {
			break // an interrupted attempt does not say why the earlier ones failed
		}
		if interrupted || !retriable(err) {
			return err
		}
		last = err
		c.metadata.invalidate()
		if !c.metadata.awaitRetry(ctx, &delay, err) {
			break
		}
	}
	return withLastError(context.Cause(ctx), last)
}

// withLastError adds to the error that ended a wait the failure that caused the wait, if there is one.
func withLastError(err, last error) error {
	if last == nil {
		return err
	}
	return fmt.Errorf("%w (last error: %w)", err, last)
}

// callAny sends a request that any broker can serve.
func (c *Client) callAny(ctx context.Context, kind wire.Kind, request, response wire.Message) error {
	return c.retry(ctx, func(ctx context.Context) error {
		return c.metadata.callAny(ctx, c.conns, kind, request, response)
	})
}

// closingContext outlasts a context by closeGrace, because a signal ends that of a deferred Close before or during
// the call. A deadline that is still ahead is kept.
func closingContext(ctx context.Context) (context.Context, context.CancelFunc) {
	closing, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		pacing.Sleep(closing, closeGrace)
		cancel(context.Cause(ctx))
	})
	bounded, stopTimer := closing, func() {}
	if deadline, ok := ctx.Deadline(); ok && ctx.Err() == nil {
		bounded, stopTimer = context.WithDeadline(closing, deadline)
	}
	return bounded, func() {
		stop()
		stopTimer()
		cancel(nil)
	}
}

// signal wakes one goroutine without blocking the sender.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
