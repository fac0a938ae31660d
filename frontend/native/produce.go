package native

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/broker/clientmetrics"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/internal/base/stages"
	wire "ringlog/internal/nativewire"
)

// produceCall is one Produce or ProduceMany request from decoding until its response is written.
type produceCall struct {
	session  *session
	header   wire.Header
	frame    *buffer.Buffer
	codec    wire.Codec
	request  wire.Produce
	response wire.Produced
	bytes    int // of all batches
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
	batches, err := c.decode(h.Kind, body)
	if err != nil {
		return err
	}
	frame.Retain()
	c.began, c.origin = time.Now(), stages.NewOrigin(s.clientID, s.timed)
	c.session, c.header, c.frame = s, h, frame
	p := s.broker.NewProduce()
	p.Acks, p.Sequence, p.Consumed, p.Done = broker.Acks(c.request.Acks), &s.produces, c.consumed, c.done
	p.Timeout = requestTimeout
	if p.Acks == broker.AcksNone {
		s.noteUnanswered(c.began)
	} else {
		s.progress.noteAnswered()
	}
	p.TransactionalID, p.AddPartitions = []byte(c.request.TransactionalID), true
	if s.security.Enforcing() {
		p.Letters = s.security
	}
	c.bytes = 0
	if h.Kind == wire.KindProduce {
		c.addPart(p)
	}
	for _, b := range batches {
		c.request.Partition, c.request.Batch = b.Partition, b.Batch
		c.addPart(p)
	}
	s.slots.reserve(s.conn)
	p.Start()
	return nil
}

// decode fills c.request. For a ProduceMany it fills the fields that the batches share, and returns the batches.
func (c *produceCall) decode(kind wire.Kind, body []byte) ([]wire.PartitionBatch, error) {
	if kind == wire.KindProduce {
		return nil, c.codec.Decode(body, &c.request)
	}
	var many wire.ProduceMany
	if err := c.codec.Decode(body, &many); err != nil {
		return nil, err
	}
	if n := len(many.Batches); n == 0 || n > wire.ProduceManyBatchesMax || broker.Acks(many.Acks) == broker.AcksNone {
		return nil, fmt.Errorf("ProduceMany needs 1 to %d batches, and acks other than 0", wire.ProduceManyBatchesMax)
	}
	c.request = wire.Produce{Acks: many.Acks, TransactionalID: many.TransactionalID}
	return many.Batches, nil
}

// addPart adds the batch in c.request to p.
func (c *produceCall) addPart(p *broker.Produce) {
	s, part := c.session, p.Add()
	c.bytes += len(c.request.Batch)
	part.Partition, part.Records = c.request.Partition.Number, c.request.Batch
	switch {
	case p.Acks < broker.AcksAll || p.Acks > broker.AcksLeader:
		part.Err = fmt.Errorf("%w: acks must be -1, 0 or 1", wire.CodeInvalidRequest)
	default:
		part.Topic, part.Err = s.writableTopic(&c.request)
	}
}

func producedMany(parts []broker.ProducePart) *wire.ProducedMany {
	results := make([]wire.BatchResult, len(parts))
	for i, part := range parts {
		results[i].Produced = wire.Produced{BaseOffset: part.BaseOffset, AppendMillis: part.AppendMillis}
		if part.Err != nil {
			text := part.Err.Error()
			results[i].Code, results[i].Message = codeOf(part.Err), text[:min(len(text), messageBytesMax)]
		}
	}
	return &wire.ProducedMany{Results: results}
}

func (c *produceCall) respond(p *broker.Produce) {
	part := &p.Parts[0]
	if c.header.Kind == wire.KindProduceMany {
		c.parts[0] = appendResponse(&c.codec, c.parts[0][:0], c.header, producedMany(p.Parts), nil)
	} else {
		c.response = wire.Produced{BaseOffset: part.BaseOffset, AppendMillis: part.AppendMillis}
		c.parts[0] = appendResponse(&c.codec, c.parts[0][:0], c.header, &c.response, part.Err)
	}
	reply := frontend.Reply{Parts: c.parts[:], Release: c.release}
	if p.Acks == broker.AcksNone && part.Err == nil {
		reply.Parts = nil
	} else {
		c.timing = p.Timing()
		c.timing.SetOrigin(c.origin)
	}
	failed := slices.ContainsFunc(p.Parts, func(part broker.ProducePart) bool { return part.Err != nil })
	c.count(p.Parts, failed)
	c.describe(p, failed)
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
