package queuetest

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/group/redrive"
)

// lossyConn drops the first response to a re-drive, after it has called meanwhile.
type lossyConn struct {
	net.Conn
	once      *sync.Once
	meanwhile func()
}

func (c lossyConn) Read(p []byte) (n int, err error) {
	if n, err = c.Conn.Read(p); bytes.Contains(p[:n], []byte(`"revived"`)) {
		c.once.Do(func() {
			c.meanwhile()
			n, err = 0, io.EOF
		})
	}
	return n, err
}

func (s site) testRedriveWithLostResponse(t *testing.T) {
	q := s.newQueue(t, "lossy", 1)
	q.produce(strings.Split("abcdefghijklmnopqrst", "")...)
	s.rejectAll(q)
	run := func(again bool, meanwhile func()) {
		once := new(sync.Once)
		client := connect(t, s.Address, kgo.FetchMaxWait(metadataAge), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return lossyConn{conn, once, meanwhile}, err
		}))
		job := &redrive.Job{Group: q.name, DeadLetterTopic: "dlq.lossy", Execute: true, Again: again, Patience: devcluster.Timeout}
		if check(t, queueadmin.Redrive(t.Context(), client, job, "")); job.Redriven != 20 {
			t.Errorf("again=%t: %+v", again, job.Tally)
		}
		q.wantLines(drain)
	}
	run(false, func() { s.rejectAll(q) })
	run(true, func() { q.run(drain) })
}

func (s site) testLargeLetters(t *testing.T) {
	q := s.newQueue(t, "large", 1)
	random := make([]byte, 1_048_400)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	values := [][]byte{random, []byte(hex.EncodeToString(random[:550_000]))}
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.ZstdCompression()} {
		producer := connect(t, s.Address, kgo.ProducerBatchMaxBytes(2<<20), kgo.ProducerBatchCompression(codec))
		check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: q.name, Key: []byte("k"), Value: values[i]}).FirstErr())
		s.rejectAll(q)
	}
	wantValues := func(topic string) {
		consumer := connect(t, s.Address, kgo.ConsumeTopics(topic))
		for _, value := range values {
			if r := consumer.PollRecords(t.Context(), 1).Records()[0]; string(r.Key) != "k" || !bytes.Equal(r.Value, value) {
				t.Errorf("%s has key %q and %d bytes, want %d", topic, r.Key, len(r.Value), len(value))
			}
		}
	}
	wantValues("dlq.large")
	wantText(t, q.run("queue redrive NAME"), "dlq.large 2 0 0 0 0")
	q.run("topic delete NAME --yes")
	q.run("topic create NAME --partitions 1 --config max.message.bytes=1048700")
	q.run("queue reset NAME --topic NAME --to start --execute")
	wantText(t, q.run("queue redrive NAME --to NAME --execute --yes"), "dlq.large 0 2 0 0 0")
	wantValues("large")
	q.wantFailure("queue describe NAME", 0, "max.message.bytes")
}
