package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/auth/securedial"
	"ringlog/internal/base/framing"
)

// refusals reads along on a producer's connections and remembers what brokers refused last. The client itself repeats what may
// pass, a full disk among it, without a word until its time is up, and of what does not pass it keeps
// the code and drops the broker's sentence (KIP-467).
type refusals struct {
	dialer securedial.Dialer

	mu   sync.Mutex
	last *refusal
}

// latest returns the refusal that was seen last, or nil.
func (r *refusals) latest() *refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// explain adds the broker's sentence to the error that the client made of its code.
func (r *refusals) explain(err error) error {
	if last := r.latest(); last != nil && errors.Is(err, last.code) {
		return last
	}
	return err
}

// dial connects and reads along.
func (r *refusals) dial(ctx context.Context, network, address string) (net.Conn, error) {
	connection, err := r.dialer(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &producerConn{Conn: connection, refusals: r, produces: map[int32]int16{}}
	c.requests = framing.Splitter{Keep: 8, Each: c.takeRequest}
	c.answers = framing.Splitter{Keep: 1 << 20, Each: c.takeAnswer}
	return c, nil
}

// producerConn is a connection whose Produce requests and their answers are looked at. One goroutine writes, another reads.
type producerConn struct {
	net.Conn
	refusals *refusals
	requests framing.Splitter // of the writer
	answers  framing.Splitter // of the reader

	mu       sync.Mutex
	produces map[int32]int16 // the version of each one that has no answer yet, by correlation id
}

func (c *producerConn) Write(data []byte) (int, error) {
	c.requests.Take(data) // first: the answer may be quicker than the end of the call
	return c.Conn.Write(data)
}

func (c *producerConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	c.answers.Take(data[:n])
	return n, err
}

// takeRequest notes a Produce by the head of its frame: key, version, correlation id.
func (c *producerConn) takeRequest(head []byte) {
	if len(head) < 8 || int16(binary.BigEndian.Uint16(head)) != int16(kmsg.Produce) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.produces[int32(binary.BigEndian.Uint32(head[4:]))] = int16(binary.BigEndian.Uint16(head[2:]))
}

func (c *producerConn) takeAnswer(frame []byte) {
	reader := kbin.Reader{Src: frame}
	id := reader.Int32()
	c.mu.Lock()
	version, is := c.produces[id]
	delete(c.produces, id)
	c.mu.Unlock()
	if !is {
		return
	}
	response := kmsg.NewPtrProduceResponse()
	response.Version = version
	if response.IsFlexible() {
		kmsg.SkipTags(&reader)
	}
	if reader.Complete() != nil || response.ReadFrom(reader.Src) != nil {
		return // the client complains of it
	}
	for i := range response.Topics {
		for j := range response.Topics[i].Partitions {
			c.refusals.take(&response.Topics[i].Partitions[j])
		}
	}
}

func (r *refusals) take(answer *kmsg.ProduceResponseTopicPartition) {
	code := kerr.TypedErrorForCode(answer.ErrorCode)
	r.mu.Lock()
	defer r.mu.Unlock()
	if code == nil {
		r.last = nil // it went on
		return
	}
	r.last = &refusal{code: code}
	if answer.ErrorMessage != nil {
		r.last.message = *answer.ErrorMessage
	}
	for i := range answer.ErrorRecords {
		if text := answer.ErrorRecords[i].ErrorMessage; text != nil {
			r.last.message = fmt.Sprintf("%s: record %d of its batch: %s", r.last.message, answer.ErrorRecords[i].RelativeOffset, *text)
			break
		}
	}
}
