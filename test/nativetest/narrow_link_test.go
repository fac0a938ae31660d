package nativetest

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/client"
	"ringlog/frontend"
	"ringlog/frontend/native"
)

// narrowLink connects clients to a broker in memory. Its connections take turns on one downlink, packet by packet.
type narrowLink struct {
	t              *testing.T
	protocol       *native.Protocol
	pool           *buffer.Pool
	bytesPerSecond int

	mu     sync.Mutex
	freeAt time.Time
}

// replyQueue is the broker's side of a connection. The native frontend needs no order among its turns.
type replyQueue struct {
	frontend.Conn
	t       *testing.T
	replies chan frontend.Reply
}

func (q replyQueue) Turn(func()) frontend.Turn { return q }
func (q replyQueue) Complete(r frontend.Reply) { q.replies <- r }
func (q replyQueue) RemoteAddr() net.Addr      { return &net.TCPAddr{} }
func (q replyQueue) Close(reason error)        { q.t.Errorf("the broker closed a connection: %v", reason) }

func (q replyQueue) Push(r frontend.Reply) bool {
	q.replies <- r
	return true
}

func (l *narrowLink) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	queue := replyQueue{t: l.t, replies: make(chan frontend.Reply, 1<<12)}
	session := l.protocol.NewSession(queue)
	go func() {
		defer session.Closed(nil)
		for f := readFrame(far); f != nil; f = readFrame(far) {
			held := l.pool.TryGet(len(f.bytes))
			if err := session.Receive(held, append(held.Bytes()[:0], f.bytes...)); err != nil {
				queue.Close(err)
			}
		}
	}()
	go l.carry(queue.replies, far)
	return near, nil
}

// carry releases each reply at once, as a socket with a very large send buffer does.
func (l *narrowLink) carry(replies <-chan frontend.Reply, to io.Writer) {
	var unsent bytes.Buffer
	for ready := (<-chan time.Time)(nil); ; {
		select {
		case reply := <-replies:
			unsent.Write(bytes.Join(reply.Parts, nil))
			if reply.Release != nil {
				reply.Release()
			}
		case <-ready:
			_, _ = to.Write(unsent.Next(packetBytes)) // it fails only after the client has closed
			ready = nil
		case <-l.t.Context().Done():
			return
		}
		if ready == nil && unsent.Len() > 0 {
			ready = l.reserve()
		}
	}
}

const packetBytes = 1400

// reserve returns a channel that is ready when the next packet has crossed the link.
func (l *narrowLink) reserve() <-chan time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := max(time.Until(l.freeAt), 0) + packetBytes*time.Second/time.Duration(l.bytesPerSecond)
	l.freeAt = time.Now().Add(wait)
	return time.After(wait)
}

// The prefetched records take over four minutes to arrive, which is several session timeouts.
func TestMemberOnANarrowDownlinkStaysAndCommits(t *testing.T) {
	emptyPools := func() { // they would carry channels into and out of the bubble
		runtime.GC()
		runtime.GC()
	}
	emptyPools()
	defer emptyPools()
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(50 * 365 * 24 * time.Hour) // clocks that count from the real start of the process must be positive
		b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{Native: "a", Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
		brokertest.CreateTopic(t, b, "t", 1, nil)
		protocol := native.New(native.Options{Broker: b, Memory: admission.New(16 << 20), FrameBytesMax: 2 << 20, Logger: slog.Default()})
		connect := func(bytesPerSecond int) *client.Client {
			link := &narrowLink{t: t, protocol: protocol, pool: buffer.NewPool("test", 32<<20), bytesPerSecond: bytesPerSecond}
			c, err := client.Dial(t.Context(), client.Config{Brokers: []string{"a"}, DialContext: link.dial})
			check(err)
			return c
		}
		fast, narrow := connect(1<<30), connect(128_000/8)
		defer fast.Close()
		defer narrow.Close()
		producer, err := fast.NewProducer(t.Context(), client.ProducerConfig{})
		check(err)
		const total = 6000
		for range total {
			check(producer.ProduceAsync(t.Context(), client.Record{Topic: "t", Value: make([]byte, 1000)}, nil))
		}
		check(producer.Close(t.Context()))

		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
		defer cancel()
		began := time.Now()
		consumer, err := narrow.NewConsumer(ctx, client.ConsumerConfig{Group: "g", Topics: []string{"t"}, PrefetchBytes: 4 << 20})
		check(err)
		members := map[string]bool{}
		for read := int64(0); read < total; {
			records, err := consumer.Poll(ctx)
			check(err)
			if records[0].Offset != read {
				t.Fatalf("got offset %d, want %d", records[0].Offset, read)
			}
			read += int64(len(records))
			check(consumer.Commit(ctx))
			group, err := fast.DescribeGroup(ctx, "g")
			if err != nil || len(group.Members) != 1 || group.Partitions[0].Committed != read {
				t.Fatalf("after %d records the group is %+v: %v", read, group, err)
			}
			members[group.Members[0].ID] = true
		}
		stats := narrow.Stats()
		if took := time.Since(began); len(members) != 1 || stats.ConnectionFailures+stats.Warnings != 0 || took < 6*time.Minute {
			t.Errorf("after %v the member has had %d IDs: %+v", took, len(members), stats)
		}
		t.Logf("read in %v", time.Since(began))
	})
}
