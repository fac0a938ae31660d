package gateway

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/group/deadletter"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/keyhash"
	"ringlog/internal/base/stages"
	"ringlog/meta"
	"ringlog/record"
)

// appending stores one or more writes. It proceeds in rounds, each with one batch per partition and one call per
// leader, so writes share commits and a retry cannot reorder records.
type appending struct {
	*session
	nowMillis int64
	writes    []*extension.Write // that have passed their checks
	lanes     []*lane
	laneOf    map[partitionID]*lane
	keyless   map[meta.TopicID]int32 // the partition for records without a key
	producer  *producer              // nil on a standalone broker, which does not retry
}

// lane holds the records of one partition that are not acknowledged yet.
type lane struct {
	topic     *broker.Topic
	partition int32
	entries   []laneEntry
	sequence  int32
	err       error // of the last round
}

func (l *lane) id() partitionID { return partitionID{l.topic.ID, l.partition} }

// laneEntry is one record of a write.
type laneEntry struct {
	write *extension.Write
	index int
}

// destination is what the lanes of one call have in common.
type destination struct {
	leader int32
	topic  meta.TopicID // zero if the leader takes several topics in one call
}

type appendRequest struct {
	Topic      topicID
	ClientID   string
	Partitions []int32 // of each batch
	// Topics, if set, replaces Topic for each batch. Between nodes it needs meta.FeatureFrontendCalls.
	Topics []topicID `json:",omitempty"`
}

type appendResult struct {
	BaseOffset int64
	Err        *extension.Error `json:",omitempty"`
}

// Append implements extension.Log.
func (s *session) Append(ctx context.Context, name string, partition int32, records ...extension.Record) ([]extension.Position, error) {
	s.callBefore()
	writes := []extension.Write{{Topic: name, Partition: partition, Records: records}}
	s.appendAll(ctx, writes)
	return writes[0].Stored, writes[0].Err
}

// appendAll stores the writes in order and fills in their outcomes. It counts as one request, unless it has to create
// topics: each creation ends a request, so that many of them do not use up one timeout.
func (s *session) appendAll(ctx context.Context, writes []extension.Write) {
	for len(writes) > 0 {
		taken := 0
		err := s.perform(ctx, apistats.Produce, operationTimeout, func(ctx context.Context) error {
			taken = s.appendSome(ctx, writes)
			for i := range taken {
				if writes[i].Err != nil {
					return writes[i].Err
				}
			}
			return nil
		})
		if taken == 0 { // the client was not admitted
			for i := range writes {
				writes[i].Stored, writes[i].Err = nil, err
			}
			return
		}
		for i := range taken {
			writes[i].Err = public(ctx, writes[i].Err)
		}
		writes = writes[taken:]
	}
}

// appendSome stores the writes up to the first that creates its topic, and returns their number.
func (s *session) appendSome(ctx context.Context, writes []extension.Write) (taken int) {
	a := &appending{session: s}
	for created := false; taken < len(writes) && !created; taken++ {
		w := &writes[taken]
		w.Stored = nil
		var topic *broker.Topic
		if topic, created, w.Err = s.writableTopic(ctx, w.Topic); w.Err == nil {
			w.Err = a.add(topic, w)
		}
	}
	a.store(ctx)
	return taken
}

// add validates and charges a write, and distributes its records over lanes. REQUIRES: the client may write to topic.
func (a *appending) add(topic *broker.Topic, w *extension.Write) error {
	if err := topic.CheckWritable(); err != nil {
		return err
	}
	if a.security.Enforcing() && a.g.Broker.Queues().GuardsLetters(topic.Topic) {
		for i := range w.Records {
			if err := deadletter.AuthorizeHeaders(w.Records[i].Headers, a.security.CheckLetter); err != nil {
				return err
			}
		}
	}
	if w.Partition != extension.AnyPartition {
		if err := checkPartition(topic, w.Partition); err != nil {
			return err
		}
	}
	if a.writes == nil {
		a.nowMillis = a.g.Broker.Now()
	}
	bytes, err := checkRecords(&topic.Config, w.Records, a.nowMillis)
	if err != nil || len(w.Records) == 0 {
		return err
	}
	if w.OneBatch {
		if err := a.checkOneBatch(topic, w); err != nil {
			return err
		}
	}
	if err := a.security.Spend(security.ProduceRate, a.clientID, bytes); err != nil {
		return err
	}
	a.writes = append(a.writes, w)
	w.Stored = make([]extension.Position, len(w.Records))
	var l *lane
	for i := range w.Records {
		partition := w.Partition
		if partition == extension.AnyPartition {
			partition = a.choosePartition(topic, w.Records[i].Key)
		}
		if l == nil || l.partition != partition {
			l = a.lane(topic, partition)
		}
		l.entries = append(l.entries, laneEntry{w, i})
		w.Stored[i] = extension.Position{Partition: partition, Offset: -1}
	}
	return nil
}

// checkOneBatch builds the batch on trial, because its size depends on the deltas between its records.
func (a *appending) checkOneBatch(topic *broker.Topic, w *extension.Write) error {
	if w.Partition == extension.AnyPartition {
		return fail(extension.ErrInvalid, "a batch belongs to one partition, which the write must name")
	}
	trial := &lane{topic: topic, entries: make([]laneEntry, len(w.Records))}
	for i := range trial.entries {
		trial.entries[i] = laneEntry{w, i}
	}
	b := a.build(trial)
	defer recycleBuilder(b)
	if b.Count() < len(w.Records) {
		return fail(extension.ErrTooLarge, "only %d of %d records fit in one batch, which has at most %d bytes; max.message.bytes of the topic is %d",
			b.Count(), len(w.Records), batchBytesMax, topic.Config.MessageBytesMax)
	}
	return nil
}

func (a *appending) choosePartition(topic *broker.Topic, key []byte) int32 {
	partitions := topic.Partitions
	if key != nil {
		return int32(keyhash.Partition(key, len(partitions)))
	}
	if chosen, ok := a.keyless[topic.ID]; ok {
		return chosen
	}
	chosen := int32(a.g.rotation.Add(1) % uint32(len(partitions)))
	for tried := 0; tried < len(partitions) && a.g.Broker.Image().Leaderless(&partitions[chosen]); tried++ {
		chosen = (chosen + 1) % int32(len(partitions))
	}
	if a.keyless == nil {
		a.keyless = map[meta.TopicID]int32{}
	}
	a.keyless[topic.ID] = chosen
	return chosen
}

func (a *appending) lane(topic *broker.Topic, partition int32) *lane {
	id := partitionID{topic.ID, partition}
	if l := a.laneOf[id]; l != nil {
		return l
	}
	if a.laneOf == nil {
		a.laneOf = map[partitionID]*lane{}
	}
	l := &lane{topic: topic, partition: partition}
	a.laneOf[id] = l
	a.lanes = append(a.lanes, l)
	return l
}

// store appends all lanes, and sets the error of each write that has unacknowledged records.
func (a *appending) store(ctx context.Context) {
	if len(a.lanes) == 0 {
		return
	}
	if a.g.Broker.Peers().Send == nil {
		_ = a.drain(ctx) // the writes have the errors
		return
	}
	err := a.g.retry(ctx, func() (err error) {
		a.producer, err = a.g.producers.take(ctx, a.g.Broker)
		return err
	})
	if err != nil {
		for _, w := range a.writes {
			w.Stored, w.Err = nil, err
		}
		return
	}
	for _, l := range a.lanes {
		l.sequence = a.producer.sequences[l.id()]
	}
	_ = a.g.retry(ctx, func() error { return a.drain(ctx) })
	for _, l := range a.lanes {
		if len(l.entries) > 0 {
			return // its sequence number is unknown
		}
		a.producer.sequences[l.id()] = l.sequence
	}
	a.g.producers.put(a.producer)
}

// drain runs rounds until each lane is empty or has failed. It returns an error if a retry may complete a write.
func (a *appending) drain(ctx context.Context) error {
	for _, l := range a.lanes {
		if retriable(l.err) {
			l.err = nil
		}
	}
	for calls := a.route(); len(calls) > 0; calls = a.route() {
		var sending sync.WaitGroup
		for to, lanes := range calls {
			if len(calls) == 1 {
				a.send(ctx, to.leader, lanes)
			} else {
				sending.Go(func() { a.send(ctx, to.leader, lanes) })
			}
		}
		sending.Wait()
	}
	for _, w := range a.writes {
		w.Err = nil
	}
	for _, l := range a.lanes {
		for _, e := range l.entries {
			e.write.Err = worse(e.write.Err, l.err)
		}
	}
	for _, w := range a.writes {
		if retriable(w.Err) {
			return w.Err
		}
	}
	return nil
}

// route groups the lanes of the next round by the call that takes them.
func (a *appending) route() map[destination][]*lane {
	var calls map[destination][]*lane
	for _, l := range a.lanes {
		if len(l.entries) == 0 || l.err != nil {
			continue
		}
		topic, err := a.g.current(l.topic)
		if err != nil {
			l.err = err
			continue
		}
		to := destination{leader: topic.Partitions[l.partition].Leader}
		if to.leader != a.g.Broker.NodeID() && !a.g.Broker.Image().Allows(meta.FeatureFrontendCalls) {
			to.topic = topic.ID
		}
		if calls == nil {
			calls = map[destination][]*lane{}
		}
		calls[to] = append(calls[to], l)
	}
	return calls
}

// worse prefers an error that a retry cannot cure.
func worse(a, b error) error {
	if a == nil || b != nil && retriable(a) {
		return b
	}
	return a
}

// send appends the next batch of each lane. A retry builds the same batches again.
func (a *appending) send(ctx context.Context, leader int32, lanes []*lane) {
	built, results, err := a.call(ctx, leader, lanes)
	for i, l := range lanes {
		if err != nil {
			l.err = err // the engine may still read the batches, so the builders are not reused
			continue
		}
		count := built[i].Count()
		recycleBuilder(built[i])
		if results[i].Err != nil {
			l.err = results[i].Err
			continue
		}
		for delta, e := range l.entries[:count] {
			e.write.Stored[e.index].Offset = results[i].BaseOffset + int64(delta)
		}
		l.entries, l.sequence = l.entries[count:], (l.sequence+int32(count))&math.MaxInt32
	}
}

// call returns a builder and a result for each lane.
func (a *appending) call(ctx context.Context, leader int32, lanes []*lane) ([]*record.Builder, []appendResult, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, nil, err
	}
	request := message[appendRequest]{Body: appendRequest{Topic: lanes[0].topic.ID, ClientID: a.clientID}}
	mixed := slices.ContainsFunc(lanes, func(l *lane) bool { return l.topic.ID != lanes[0].topic.ID })
	built := make([]*record.Builder, len(lanes))
	for i, l := range lanes {
		built[i] = a.build(l)
		batch, err := built[i].Build()
		if err != nil {
			return nil, nil, err
		}
		request.Body.Partitions, request.batches = append(request.Body.Partitions, l.partition), append(request.batches, batch)
		if mixed {
			request.Body.Topics = append(request.Body.Topics, l.topic.ID)
		}
	}
	response, err := a.g.calls.append.call(ctx, leader, request)
	if err == nil && len(response.Body) != len(lanes) {
		err = fail(extension.ErrInternal, "broker %d answered %d of %d batches", leader, len(response.Body), len(lanes))
	}
	return built, response.Body, err
}

var builders = sync.Pool{New: func() any { return new(record.Builder) }}

func recycleBuilder(b *record.Builder) {
	if b.PlainBytes() <= batchBytesMax {
		builders.Put(b)
	}
}

// build returns a builder with as many of a lane's records as fit one batch. A write with OneBatch begins a batch.
func (a *appending) build(l *lane) *record.Builder {
	b := builders.Get().(*record.Builder)
	var options record.BuilderOptions
	if a.producer != nil {
		options = record.BuilderOptions{Idempotent: true, ProducerID: a.producer.id, BaseSequence: l.sequence}
	}
	b.Reset(options)
	limit := min(int(l.topic.Config.MessageBytesMax), batchBytesMax)
	for _, e := range l.entries {
		r := &e.write.Records[e.index]
		beginsBatch := e.index == 0 && e.write.OneBatch
		if b.Count() > 0 && (beginsBatch || b.PlainBytes()+recordBytes(r)+deltaBytesMax > limit) {
			break
		}
		b.Append(timestampOf(r, a.nowMillis), r.Key, r.Value, r.Headers...)
	}
	return b
}

func (g *Gateway) serveAppend(ctx context.Context, request message[appendRequest]) (response message[[]appendResult], err error) {
	topics := request.Body.Topics
	if topics == nil {
		topics = slices.Repeat([]topicID{request.Body.Topic}, len(request.Body.Partitions))
	}
	batches, err := splitBatches(request.batches)
	if err != nil || len(batches) != len(request.Body.Partitions) || len(batches) != len(topics) {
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
				g.Stats.Skew(part.Topic.Name, part.Partition, request.Body.ClientID, part.SkewMillis)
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
		part.Topic, part.Err = g.Broker.TopicByID(topics[i])
		part.Partition, part.Records = request.Body.Partitions[i], batch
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
