package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/server/servertest"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// A client repeats in silence what a full disk refuses. Whoever waited for it is told why, and what to do; not
// that nobody answered.
func TestAFullDiskIsNamedToItsProducer(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "ringlog.disk.free.min.bytes=1000000TiB"}}) // more than any disk has
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	if _, complaint, code := s.execute(t, strings.NewReader(""), "topic", "create", "orders"); code != exitOK {
		t.Fatal(complaint)
	}
	complaint := refusedUntilTimeout(t, s, "a record\n", "produce", "orders")
	requireAll(t, complaint, "KAFKA_STORAGE_ERROR", "no space left", "when the disk is full: delete topics")
}

// refusedUntilTimeout returns the complaint of a command that retries a rejected request until its --timeout.
func refusedUntilTimeout(t *testing.T, s script, input string, arguments ...string) (complaint string) {
	t.Helper()
	testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error {
		var code exitCode
		_, complaint, code = s.execute(t, strings.NewReader(input), append(arguments, "--timeout", timeout.String())...)
		if code == exitOK {
			t.Fatalf("%s succeeded", arguments)
		}
		if code != exitRefused {
			return fmt.Errorf("exit code %d: %s", code, complaint)
		}
		return nil
	})
	return complaint
}

// unreadableConn turns OFFSET_OUT_OF_RANGE in the fetch responses for a topic's only partition into a storage error.
type unreadableConn struct {
	net.Conn
	topic kadm.TopicID
}

func (c unreadableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	const onePartition = 2 // a compact array length, which the partition's number and its error code follow
	outOfRange := slices.Concat(c.topic[:], []byte{onePartition, 0, 0, 0, 0, 0, byte(kerr.OffsetOutOfRange.Code)})
	if at := bytes.Index(p[:n], outOfRange); at >= 0 {
		p[at+len(outOfRange)-1] = byte(kerr.KafkaStorageError.Code)
	}
	return n, err
}

// The client's default back-off outlasts a short --timeout, and consume would take that silence for a recovery.
func TestConsumeGivesUpOnALeaderThatKeepsFailing(t *testing.T) {
	t.Parallel()
	seeds := kgo.SeedBrokers(servertest.Start(t, servertest.Options{}).KafkaAddrs()...)
	admin, err := kadm.NewOptClient(seeds)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	topic, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
	if err != nil {
		t.Fatal(err)
	}
	dial := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return unreadableConn{conn, topic.ID}, err
	})
	testenv.WithGrowingTimeout(t, 50*time.Millisecond, func(timeout time.Duration) error {
		c := consumeRun{poller: poller{app: &application{timeout: timeout, errorOutput: io.Discard}, hasEnd: true}}
		spans := map[topicPartition]*span{{"orders", 0}: {next: 1, end: math.MaxInt64}}
		start := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(1)}})
		if c.client, err = kgo.NewClient(append(c.fetchOptions(), seeds, dial, start)...); err != nil {
			t.Fatal(err)
		}
		defer c.client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for ctx.Err() == nil {
			fetches, idle, err := c.poll(ctx, 0)
			if err == nil && !idle {
				err = c.judge(ctx, fetches, spans, false)
			}
			if errors.Is(err, kerr.KafkaStorageError) {
				return nil
			} else if err != nil {
				return err
			}
		}
		t.Fatalf("consume still waits with a timeout of %v", timeout)
		return nil
	})
}
