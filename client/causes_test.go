package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func TestProducerDeadlineNamesTheLastError(t *testing.T) {
	r := Record{Topic: "t", Value: make([]byte, 1000)}
	for name, test := range map[string]struct {
		config ProducerConfig
		call   func(*Producer, context.Context) error
		want   error
	}{
		"Produce":     {call: func(p *Producer, ctx context.Context) error { _, err := p.Produce(ctx, r); return err }, want: context.DeadlineExceeded},
		"Flush":       {call: (*Producer).Flush, want: context.DeadlineExceeded},
		"Close":       {call: (*Producer).Close, want: context.DeadlineExceeded},
		"commit":      {ProducerConfig{TransactionalID: "x"}, func(p *Producer, ctx context.Context) error { return p.CommitTransaction(ctx) }, context.DeadlineExceeded},
		"full buffer": {ProducerConfig{BufferBytes: 1500, MaxBlock: time.Second}, func(p *Producer, ctx context.Context) error { return p.ProduceAsync(ctx, r, nil) }, ErrBufferFull},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := new(fakeNetwork)
				p := n.producer(n.connect(t, Config{}), test.config)
				n.refuses.Store(true)
				n.send(p, 1, nil)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				n.wantErr(test.call(p, ctx), test.want, "connection refused)")
			})
		})
	}
}

func TestCloseWarningNamesTheProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{})
		p := n.producer(c, ProducerConfig{TransactionalID: "billing"})
		resume := make(chan struct{})
		defer close(resume)
		n.send(p, 1, func(Result, error) { <-resume })
		<-time.After(2 * retryWarningAge)
		n.wantLogged(`later ones" producer=1 topics=t transactional_id=billing`)

		p = n.producer(c, lingering)
		n.cutUp.Store(true)
		n.send(p, 1, nil)
		c.Close()
		n.wantLogged(`unfinished" producer=2 topics=t `)
	})
}

// failingSocket accepts all writes, and returns its text and then its error to reads.
type failingSocket struct {
	net.Conn
	text io.Reader
	err  error
}

func (s failingSocket) Write(data []byte) (int, error) { return len(data), nil }

func (s failingSocket) Read(into []byte) (int, error) {
	if n, _ := s.text.Read(into); n > 0 {
		return n, nil
	}
	return 0, s.err
}

func TestDialHintsFitTheFailure(t *testing.T) {
	const requires, uses = "(does the broker require TLS, and is this its native-addr?)", "(does the broker use TLS, and is this its native-addr?)"
	errAlert := errors.New("remote error: tls: certificate required")
	const http = "HTTP/1.1 400 Bad Request\r\n\r\n"
	for name, test := range map[string]struct {
		config Config
		text   string
		err    error
		suffix string
	}{
		"plaintext":               {Config{}, "", io.EOF, requires},
		"plaintext with SASL":     {Config{SASL: plain.Auth{User: "u", Pass: "p"}.AsMechanism()}, "", io.EOF, requires},
		"another protocol":        {Config{}, http, io.EOF, requires},
		"TLS":                     {Config{TLS: new(tls.Config)}, "", io.EOF, uses},
		"TLS to another protocol": {Config{TLS: new(tls.Config)}, http, io.EOF, uses},
		"reset":                   {Config{}, "", syscall.ECONNRESET, syscall.ECONNRESET.Error()},
		"alert":                   {Config{}, "", errAlert, errAlert.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			test.config.Brokers = []string{"a:1"}
			test.config.DialContext = func(context.Context, string, string) (net.Conn, error) {
				near, _ := net.Pipe()
				return failingSocket{near, strings.NewReader(test.text), test.err}, nil
			}
			if _, err := Dial(t.Context(), test.config); !errors.Is(err, ErrUnavailable) || !strings.HasSuffix(err.Error(), test.suffix) {
				t.Errorf("%s: got error %v, want one that ends with %q", name, err, test.suffix)
			}
		})
	}
}

func TestInvalidConfigNamesTheField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c, ctx, topics, long := n.connect(t, Config{}), t.Context(), []string{"t"}, strings.Repeat("x", 40000)
		dial := func(config Config) error {
			config.Brokers, config.DialContext = []string{"a"}, n.dial
			_, err := Dial(ctx, config)
			return err
		}
		produce := func(config ProducerConfig) error { _, err := c.NewProducer(ctx, config); return err }
		consume := func(config ConsumerConfig) error { _, err := c.NewConsumer(ctx, config); return err }
		work := func(config WorkerConfig) error {
			return c.Work(ctx, config, func(context.Context, Job) error { return nil })
		}
		reset := func(config ResetConfig) error { _, err := c.ResetOffsets(ctx, "g", config); return err }
		_, withoutBrokers := Dial(ctx, Config{})
		for text, err := range map[string]error{
			"Brokers is empty":                withoutBrokers,
			"RetryTimeout is 30ns":            dial(Config{RetryTimeout: 30}),
			"BrokerTimeout is 10ns":           dial(Config{BrokerTimeout: 10}),
			"BrokerTimeout is -1s":            dial(Config{BrokerTimeout: -time.Second}),
			"ClientID has 40000 bytes":        dial(Config{ClientID: long}),
			"TransactionTimeout is 60µs":      produce(ProducerConfig{TransactionalID: "x", TransactionTimeout: 60000}),
			"TransactionTimeout is 1000h":     produce(ProducerConfig{TransactionalID: "x", TransactionTimeout: 1000 * time.Hour}),
			"TransactionalID has 40000 bytes": produce(ProducerConfig{TransactionalID: long}),
			"TransactionalID needs AcksAll":   produce(ProducerConfig{TransactionalID: "x", Acks: AcksLeader}),
			"Acks is 3":                       produce(ProducerConfig{Acks: 3}),
			"DeliveryTimeout is 120ns":        produce(ProducerConfig{DeliveryTimeout: 120}),
			"MaxBlock is 60ns":                produce(ProducerConfig{MaxBlock: 60}),
			"BatchBytes is -1":                produce(ProducerConfig{BatchBytes: -1}),
			"BufferBytes is -1":               produce(ProducerConfig{BufferBytes: -1}),
			"Linger is -1s":                   produce(ProducerConfig{Linger: -time.Second}),
			"MaxPollInterval is 300µs":        consume(ConsumerConfig{Topics: topics, MaxPollInterval: 300000}),
			"MaxPollRecords is -1":            consume(ConsumerConfig{Topics: topics, MaxPollRecords: -1}),
			"PrefetchBytes is -1":             consume(ConsumerConfig{Topics: topics, PrefetchBytes: -1}),
			"Rack has 40000 bytes":            consume(ConsumerConfig{Topics: topics, Rack: long}),
			"needs a Group":                   work(WorkerConfig{Topics: topics}),
			"needs Topics":                    work(WorkerConfig{Group: "g"}),
			"StopTimeout is 10ns":             work(WorkerConfig{Group: "g", Topics: topics, StopTimeout: 10}),
			"Concurrency is -1":               work(WorkerConfig{Group: "g", Topics: topics, Concurrency: -1}),
			"Prefetch is 1000000000":          work(WorkerConfig{Group: "g", Topics: topics, Prefetch: 1e9}),
			"needs a TransactionalID":         produce(ProducerConfig{TransactionTimeout: time.Minute}),
			"MaxPollInterval needs a Group":   consume(ConsumerConfig{Topics: topics, MaxPollInterval: time.Minute}),
			"a group reads only its Topics":   consume(ConsumerConfig{Group: "g", Topics: topics, Partitions: map[TopicPartition]Position{{Topic: "other"}: Latest()}}),
			"ResetConfig.To needs Topics":     reset(ResetConfig{To: Latest(), Partitions: map[TopicPartition]Position{{Topic: "t"}: {}}}),
			"selects no partition":            reset(ResetConfig{}),
			"AllCommitted cannot be combined": reset(ResetConfig{AllCommitted: true, Topics: topics}),
		} {
			n.wantErr(err, ErrInvalidRequest, text)
		}
		n.check(produce(ProducerConfig{MaxBlock: -1, Linger: time.Microsecond, DeliveryTimeout: time.Millisecond}))
	})
}
