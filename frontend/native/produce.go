package native

import (
	"context"
	"fmt"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/internal/base/stages"
	"ringlog/internal/clientmetrics"
	wire "ringlog/internal/nativewire"
)

// produceCall is one Produce request from decoding until its response is written.
type produceCall struct {
	session  *session
	header   wire.Header
	frame    *buffer.Buffer
	codec    wire.Codec
	request  wire.Produce
	response wire.Produced
	parts    [1][]byte
	timing   stages.Sample
	origin   stages.Origin
	began    time.Time
	sample   clientmetrics.Sample

	// Bound once, so that a request does not allocate.
	consumed, release func()
	done              func(*broker.Produce)
}

var produceCalls sync.Pool

func newProduceCall() *produceCall {
	if c, ok := produceCalls.Get().(*produceCall); ok {
		return c
	}
	c := new(produceCall)
	c.done = c.respond
	c.consumed = func() { c.frame.Release() }
	c.release = func() {
		c.countTraffic()
		c.timing.Finish()
		c.session, c.frame, c.request.Batch, c.origin = nil, nil, nil, stages.Origin{}
		produceCalls.Put(c)
	}
	return c
}

func (s *session) produce(h wire.Header, frame *buffer.Buffer, body []byte) error {
	c := newProduceCall()
	if err := c.codec.Decode(body, &c.request); err != nil {
		return err
	}
	frame.Retain()
	c.began, c.origin = time.Now(), stages.NewOrigin(s.clientID, s.timed)
	c.session, c.header, c.frame = s, h, frame
	p := s.broker.NewProduce()
	p.Acks, p.Sequence, p.Consumed, p.Done = broker.Acks(c.request.Acks), &s.produces, c.consumed, c.done
	p.Timeout = requestTimeout
	p.TransactionalID, p.AddPartitions = []byte(c.request.TransactionalID), true
	if s.security.Enforcing() {
		p.Letters = s.security
	}
	part := p.Add()
	part.Partition, part.Records = c.request.Partition.Number, c.request.Batch
	switch {
	case p.Acks < broker.AcksAll || p.Acks > broker.AcksLeader || p.Acks == broker.AcksNone && s.version < wire.Version2:
		part.Err = fmt.Errorf("%w: acks must be -1 or 1, or from version 2 on 0", wire.CodeInvalidRequest)
	default:
		part.Topic, part.Err = s.writableTopic(&c.request)
	}
	s.slots.reserve(s.conn)
	p.Start()
	return nil
}

func (c *produceCall) respond(p *broker.Produce) {
	part := &p.Parts[0]
	c.response = wire.Produced{BaseOffset: part.BaseOffset, AppendMillis: part.AppendMillis}
	c.parts[0] = appendResponse(&c.codec, c.parts[0][:0], c.header, &c.response, part.Err)
	reply := frontend.Reply{Parts: c.parts[:], Release: c.release}
	if p.Acks == broker.AcksNone && part.Err == nil {
		reply.Parts = nil
	} else {
		c.timing = p.Timing()
		c.timing.SetOrigin(c.origin)
	}
	c.count(part)
	c.describe(p)
	p.Release()
	c.session.slots.complete(reply)
}

func (c *call) initProducer(ctx context.Context, request *wire.InitProducer) (wire.Message, error) {
	if request.TransactionalID != "" {
		return c.initTransactions(ctx, request)
	}
	id, err := c.broker.InitProducerID(ctx)
	return &wire.Producer{ID: id}, err
}
