package gateway

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/keyhash"
	"ringlog/internal/base/stages"
	"ringlog/internal/deadletter"
	"ringlog/internal/security"
	"ringlog/meta"
	"ringlog/record"
)

// appending is one Append. It proceeds in rounds, each with one batch per partition and one call per leader, so a
// retry cannot reorder records.
type appending struct {
	*session
	topic     *broker.Topic
	records   []extension.Record
	positions []extension.Position
	nowMillis int64
	lanes     []*lane
	producer  *producer // nil on a standalone broker, which does not retry
}

// lane holds the records of one partition that are not acknowledged yet.
type lane struct {
	partition int32
	indexes   []int
	sequence  int32
}

type appendRequest struct {
	Topic      topicID
	ClientID   string
	Partitions []int32 // of each batch
}

type appendResult struct {
	BaseOffset int64
	Err        *extension.Error `json:",omitempty"`
}

// Append implements extension.Log.
func (s *session) Append(ctx context.Context, name string, partition int32, records ...extension.Record) ([]extension.Position, error) {
	a := &appending{session: s, records: records}
	err := s.do(ctx, apistats.Produce, operationTimeout, func(ctx context.Context) (err error) {
		if a.topic, err = s.writableTopic(ctx, name); err != nil {
			return err
		}
		return a.run(ctx, partition)
	})
	return a.positions, err
}

// run validates, charges and stores the records. REQUIRES: the client may write to a.topic.
func (a *appending) run(ctx context.Context, partition int32) error {
	if err := a.topic.CheckWritable(); err != nil {
		return err
	}
	if a.security.Enforcing() && a.g.Broker.GuardsLetters(a.topic.Topic) {
		for i := range a.records {
			if err := deadletter.AuthorizeHeaders(a.records[i].Headers, a.security.CheckLetter); err != nil {
				return err
			}
		}
	}
	if partition != extension.AnyPartition {
		if err := checkPartition(a.topic, partition); err != nil {
			return err
		}
	}
	a.nowMillis = a.g.Broker.Now()
	bytes, err := checkRecords(&a.topic.Config, a.records, a.nowMillis)
	if err != nil || len(a.records) == 0 {
		return err
	}
	if err := a.security.Spend(security.ProduceRate, a.clientID, bytes); err != nil {
		return err
	}
	a.assign(partition)
	if a.g.Broker.Peers().Send == nil {
		return a.drain(ctx)
	}
	if err := a.checkLeaders(ctx); err != nil {
		a.positions = nil
		return err
	}
	return a.drainWithRetries(ctx)
}

// assign distributes the records over lanes.
func (a *appending) assign(chosen int32) {
	partitions, keyless := a.topic.Partitions, chosen
	if chosen == extension.AnyPartition {
		keyless = int32(a.g.rotation.Add(1) % uint32(len(partitions)))
		for tried := 0; tried < len(partitions) && a.g.Broker.Image().Leaderless(&partitions[keyless]); tried++ {
			keyless = (keyless + 1) % int32(len(partitions))
		}
	}
	a.positions = make([]extension.Position, len(a.records))
	byPartition := map[int32]*lane{}
	for i := range a.records {
		partition := keyless
		if key := a.records[i].Key; key != nil && chosen == extension.AnyPartition {
			partition = int32(keyhash.Partition(key, len(partitions)))
		}
		l := byPartition[partition]
		if l == nil {
			l = &lane{partition: partition, indexes: make([]int, 0, (len(a.records)-i)/len(partitions)+1)}
			byPartition[partition], a.lanes = l, append(a.lanes, l)
		}
		l.indexes, a.positions[i] = append(l.indexes, i), extension.Position{Partition: partition, Offset: -1}
	}
}

// checkLeaders fails if a leader's release takes no forwarded requests. Otherwise each attempt of a client during an
// upgrade would store the other leaders' records again.
func (a *appending) checkLeaders(ctx context.Context) error {
	if len(a.lanes) == 1 || a.g.Broker.Image().Allows(meta.FeatureForwarding) {
		return nil
	}
	asked := map[int32]bool{}
	for _, l := range a.lanes {
		if leader := a.topic.Partitions[l.partition].Leader; !asked[leader] {
			asked[leader] = true
			if _, err := a.g.calls.probe.call(ctx, leader, message[struct{}]{}); err != nil && !retriable(err) {
				return err
			}
		}
	}
	return nil
}

func (a *appending) drainWithRetries(ctx context.Context) error {
	err := a.g.retry(ctx, func() (err error) {
		a.producer, err = a.g.producers.take(ctx, a.g.Broker)
		return err
	})
	if err != nil {
		return err
	}
	for _, l := range a.lanes {
		l.sequence = a.producer.sequences[partitionID{a.topic.ID, l.partition}]
	}
	if err := a.g.retry(ctx, func() error { return a.drain(ctx) }); err != nil {
		return err
	}
	for _, l := range a.lanes {
		a.producer.sequences[partitionID{a.topic.ID, l.partition}] = l.sequence
	}
	a.g.producers.put(a.producer)
	return nil
}

// drain runs rounds until all lanes are empty or one fails.
func (a *appending) drain(ctx context.Context) error {
	for {
		topic, err := a.g.current(a.topic)
		if err != nil {
			return err
		}
		byLeader := map[int32][]*lane{}
		for _, l := range a.lanes {
			if leader := topic.Partitions[l.partition].Leader; len(l.indexes) > 0 {
				byLeader[leader] = append(byLeader[leader], l)
			}
		}
		if len(byLeader) == 0 {
			return nil
		}
		failures := make(chan error, len(byLeader))
		for leader, lanes := range byLeader {
			if len(byLeader) == 1 {
				failures <- a.send(ctx, leader, lanes)
			} else {
				go func() { failures <- a.send(ctx, leader, lanes) }()
			}
		}
		for range len(byLeader) {
			err = worse(err, <-failures)
		}
		if err != nil {
			return err
		}
	}
}

// worse prefers an error that a retry cannot cure.
func worse(a, b error) error {
	if a == nil || b != nil && retriable(a) {
		return b
	}
	return a
}

// send appends the next batch of each lane. A retry builds the same batches again.
func (a *appending) send(ctx context.Context, leader int32, lanes []*lane) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	request := message[appendRequest]{Body: appendRequest{Topic: a.topic.ID, ClientID: a.clientID}}
	built := make([]*record.Builder, len(lanes))
	for i, l := range lanes {
		built[i] = a.build(l)
		batch, err := built[i].Build()
		if err != nil {
			return err
		}
		request.Body.Partitions, request.batches = append(request.Body.Partitions, l.partition), append(request.batches, batch)
	}
	response, err := a.g.calls.append.call(ctx, leader, request)
	if err != nil {
		return err // the engine may still read the batches, so the builders are not reused
	}
	if len(response.Body) != len(lanes) {
		return fail(extension.ErrInternal, "broker %d answered %d of %d batches", leader, len(response.Body), len(lanes))
	}
	for i, l := range lanes {
		count := built[i].Count()
		if built[i].PlainBytes() <= batchBytesMax {
			builders.Put(built[i])
		}
		if response.Body[i].Err != nil {
			err = worse(err, response.Body[i].Err)
			continue
		}
		for delta, index := range l.indexes[:count] {
			a.positions[index].Offset = response.Body[i].BaseOffset + int64(delta)
		}
		l.indexes, l.sequence = l.indexes[count:], (l.sequence+int32(count))&math.MaxInt32
	}
	return err
}

var builders = sync.Pool{New: func() any { return new(record.Builder) }}

// build returns a builder with as many of a lane's records as fit one batch.
func (a *appending) build(l *lane) *record.Builder {
	b := builders.Get().(*record.Builder)
	var options record.BuilderOptions
	if a.producer != nil {
		options = record.BuilderOptions{Idempotent: true, ProducerID: a.producer.id, BaseSequence: l.sequence}
	}
	b.Reset(options)
	limit := min(int(a.topic.Config.MessageBytesMax), batchBytesMax)
	for _, index := range l.indexes {
		r := &a.records[index]
		if b.Count() > 0 && b.PlainBytes()+recordBytes(r)+deltaBytesMax > limit {
			break
		}
		b.Append(timestampOf(r, a.nowMillis), r.Key, r.Value, r.Headers...)
	}
	return b
}

func (g *Gateway) serveAppend(ctx context.Context, request message[appendRequest]) (response message[[]appendResult], err error) {
	topic, err := g.Broker.TopicByID(request.Body.Topic)
	if err != nil {
		return response, err
	}
	batches, err := splitBatches(request.batches)
	if err != nil || len(batches) != len(request.Body.Partitions) {
		return response, fail(extension.ErrInternal, "a forwarded append is malformed")
	}
	done := make(chan []appendResult, 1)
	p := g.Broker.NewProduce()
	deadline, _ := ctx.Deadline() // set by run
	p.Acks, p.Timeout = broker.AcksAll, max(time.Until(deadline), time.Millisecond)
	p.Done = func(p *broker.Produce) {
		results := make([]appendResult, len(p.Parts))
		for i := range p.Parts {
			part := &p.Parts[i]
			if results[i] = (appendResult{part.BaseOffset, translate(part.Err)}); part.SkewMillis != 0 && part.Err == nil {
				g.Stats.Skew(topic.Name, part.Partition, request.Body.ClientID, part.SkewMillis)
			}
		}
		timing := p.Timing()
		timing.SetOrigin(stages.NewOrigin(request.Body.ClientID, nil))
		timing.Finish()
		p.Release()
		done <- results
	}
	for i, batch := range batches {
		part := p.Add()
		part.Topic, part.Partition, part.Records = topic, request.Body.Partitions[i], batch
	}
	p.Start()
	select {
	case response.Body = <-done:
		return response, nil
	case <-ctx.Done():
		return response, context.Cause(ctx)
	}
}

// splitBatches returns the batches of a message one by one.
func splitBatches(runs [][]byte) (batches []record.Batch, err error) {
	batches = slices.Grow(batches, len(runs))
	for _, rest := range runs {
		for len(rest) > 0 {
			var batch record.Batch
			if batch, rest, err = record.Next(rest); err != nil {
				return nil, err
			}
			batches = append(batches, batch)
		}
	}
	return batches, nil
}
