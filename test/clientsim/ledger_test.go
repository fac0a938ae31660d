package clientsim

// The ledger knows what programs sent and were told, and what the brokers have stored. It reads the logs without the
// client, also before a fault destroys them. Package history judges the two against each other. A record's partition is
// the producer's choice, so the history is written at the end, when it is known where each record is.

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/admin/drill/history"
	"ringlog/broker"
	"ringlog/client"
	"ringlog/record"
)

// send is one call of Produce or ProduceAsync. Its value begins with its id. The ledger's lock guards what can change.
type send struct {
	id     int
	stream string // the records of a stream keep their order
	record client.Record
	input  *send        // that a transaction has copied, or nil
	txn    *transaction // or nil
	origin *origin

	accepted     bool // into the producer's buffer
	rejected     bool // with an error that says that it is not stored
	acknowledged bool
	result       client.Result
	places       []place // where it is stored

	processed bool // by a member of readersGroup
	worked    bool // by a handler that returned nil
}

// origin is what the ledger keeps of a producer.
type origin struct {
	name string
	acks client.Acks
	// cutShort says that a Close ran out of time, which may fail any record that was still buffered.
	cutShort atomic.Bool
}

type transaction struct {
	sends []*send
	// outcome is Aborted until a commit is attempted.
	outcome history.Outcome
}

// visibility says whether a stored record is for consumers.
type visibility int

const (
	visible visibility = iota
	aborted
	undecided
)

type stored struct {
	*send
	offset     int64
	producerID int64
	visibility visibility
}

// partitionLog is a partition of one of the topics that have had a name.
type partitionLog struct {
	client.TopicPartition
	key        int32 // for package history
	start, end int64
	records    []*stored
}

type place struct {
	log *partitionLog
	*stored
}

// event is the beginning of a send, or its acknowledgement.
type event struct {
	*send
	acknowledgement bool
}

type ledger struct {
	world          *world
	leadersChanged atomic.Bool

	mu          sync.Mutex
	sends       []*send
	events      []event
	logs        []*partitionLog
	live        map[string][]*partitionLog
	creations   int             // of topics
	lostOffsets map[string]bool // by group
	checks      []func()        // of the readers, which run with the lock
}

func (l *ledger) locked(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// begin puts the id into the value of s.
func (l *ledger) begin(s *send) {
	l.locked(func() {
		s.id = len(l.sends)
		binary.BigEndian.PutUint32(s.record.Value, uint32(s.id))
		l.sends, l.events = append(l.sends, s), append(l.events, event{send: s})
		if s.txn != nil && s.txn.outcome == history.Unknown { // a commit has begun, so the producer must reject it
			s.txn = &transaction{outcome: history.Aborted}
		}
		if s.txn != nil {
			s.txn.sends = append(s.txn.sends, s)
		}
	})
}

func (l *ledger) acknowledge(s *send, result client.Result) {
	l.locked(func() {
		s.acknowledged, s.result = true, result
		l.events = append(l.events, event{s, true})
	})
}

// identify returns the send of a record, or nil if nobody sent exactly that. REQUIRES: the lock.
func (l *ledger) identify(r *client.Record) *send {
	if len(r.Value) < 4 || int(binary.BigEndian.Uint32(r.Value)) >= len(l.sends) {
		return nil
	}
	s := l.sends[binary.BigEndian.Uint32(r.Value)]
	sent := &s.record
	sameHeader := func(a, b client.Header) bool { return string(a.Key) == string(b.Key) && bytes.Equal(a.Value, b.Value) }
	if r.Topic != sent.Topic || !bytes.Equal(r.Value, sent.Value) || !bytes.Equal(r.Key, sent.Key) || (r.Key == nil) != (sent.Key == nil) ||
		!slices.EqualFunc(r.Headers, sent.Headers, sameHeader) || !sent.Timestamp.IsZero() && !sent.Timestamp.Equal(r.Timestamp) {
		return nil
	}
	return s
}

func (l *ledger) addTopic(name string) {
	l.locked(func() {
		if l.live == nil {
			l.live = map[string][]*partitionLog{}
		}
		l.live[name] = nil
		l.creations++
	})
}

func (l *ledger) noteStart(topic string, partition int, start int64) {
	l.locked(func() { l.live[topic][partition].start = start })
}

func (l *ledger) noteLostOffsets(group string) {
	l.locked(func() {
		if l.lostOffsets == nil {
			l.lostOffsets = map[string]bool{}
		}
		l.lostOffsets[group] = true
	})
}

// stableEnds returns the offset in each partition below which all transactions have ended.
func (l *ledger) stableEnds(topic string) (ends []int64) {
	l.locked(func() {
		for _, log := range l.live[topic] {
			end := log.end
			if i := slices.IndexFunc(log.records, func(s *stored) bool { return s.visibility == undecided }); i >= 0 {
				end = log.records[i].offset
			}
			ends = append(ends, end)
		}
	})
	return ends
}

// archiveAll reads what is new in all topics. REQUIRES: all brokers run, and the topics exist.
func (l *ledger) archiveAll() {
	for _, name := range topics {
		topic, _ := l.world.cluster.current().Topic(name)
		for number := range int32(len(topic.Partitions)) {
			l.locked(func() {
				if int(number) == len(l.live[name]) {
					log := &partitionLog{TopicPartition: client.TopicPartition{Topic: name, Partition: number}, key: int32(len(l.logs))}
					l.live[name], l.logs = append(l.live[name], log), append(l.logs, log)
				}
			})
			for l.archive(l.live[name][number]) {
			}
		}
	}
}

// archive reports whether it has to be called again.
func (l *ledger) archive(log *partitionLog) bool {
	leader, topic := l.world.cluster.leaderOf(log.Topic, log.Partition)
	fetch, done := leader.NewFetch(), make(chan struct{})
	defer fetch.Release()
	part := fetch.Add()
	part.Topic, part.Partition, part.Offset, part.BytesMax = topic, log.Partition, log.end, 1<<20
	fetch.BytesMax, fetch.Done = 1<<20, func(*broker.Fetch) { close(done) }
	fetch.Start(context.Background())
	<-done
	if err := fetch.Parts[0].Err; err != nil { // a new leader needs a moment
		l.world.logf("the ledger cannot read %v: %v", log.TopicPartition, err)
		if time.Since(l.world.began) > time.Hour {
			l.world.must(err)
		}
		<-time.After(100 * time.Millisecond)
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for data := slices.Concat(fetch.Parts[0].Batches...); len(data) > 0; data = data[record.Batch(data).SizeBytes():] {
		l.addBatch(log, record.Batch(data[:record.Batch(data).SizeBytes()]))
	}
	return log.end < fetch.Parts[0].HighWatermark
}

// addBatch REQUIRES the lock.
func (l *ledger) addBatch(log *partitionLog, batch record.Batch) {
	log.end = batch.LastOffset() + 1
	if kind, _, isMarker := batch.Marker(); isMarker {
		for _, s := range log.records {
			if s.visibility == undecided && s.producerID == batch.ProducerID() {
				s.visibility = visible
				if kind == record.ControlAbort {
					s.visibility = aborted
				}
			}
		}
		return
	}
	var reader record.Reader
	reader.Reset(batch)
	defer reader.Close()
	for reader.Next() {
		raw := reader.Record()
		r := client.Record{Topic: log.Topic, Key: raw.Key, Value: raw.Value, Timestamp: time.UnixMilli(raw.Timestamp)}
		headers := raw.Headers()
		for header, ok := headers.Next(); ok; header, ok = headers.Next() {
			r.Headers = append(r.Headers, header)
		}
		s := &stored{send: l.identify(&r), offset: raw.Offset, producerID: batch.ProducerID()}
		if s.send == nil {
			l.world.failf("changed", "nobody sent the record at offset %d of %v", raw.Offset, log.TopicPartition)
			continue
		}
		if batch.Transactional() {
			s.visibility = undecided
		}
		log.records, s.places = append(log.records, s), append(s.places, place{log, s})
	}
	l.world.must(reader.Err())
}

// isCommitted judges a record whose topic was deleted while its transaction was open by what its program was told.
// ifUnknown is the result if the program never learned that. REQUIRES: the lock.
func (l *ledger) isCommitted(at place, ifUnknown bool) bool {
	if at.visibility == undecided && !slices.Contains(l.live[at.log.Topic], at.log) {
		return at.txn.outcome == history.Committed || at.txn.outcome == history.Unknown && ifUnknown
	}
	return at.visibility == visible
}

// firstMissing describes the first readable record of a topic for which has is false, or returns "". REQUIRES: the lock.
func (l *ledger) firstMissing(topic string, has func(*partitionLog, *stored) bool) string {
	for _, log := range l.live[topic] {
		for _, s := range log.records {
			if s.visibility == visible && s.offset >= log.start && !has(log, s) {
				return fmt.Sprintf("record %d at offset %d of %v", s.id, s.offset, log.TopicPartition)
			}
		}
	}
	return ""
}

func (l *ledger) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, example := range l.judge().Examples {
		l.world.failf("history", "%s", example)
	}
	for _, s := range l.sends {
		l.checkSend(s)
	}
	for _, check := range l.checks {
		check()
	}
}

// judge leaves out the records of transactions that were still open when their topic was deleted, or at the end.
func (l *ledger) judge() history.Result {
	h, ids := history.New(), map[*send]history.ID{}
	for _, e := range l.events {
		if len(e.places) > 0 && e.places[0].visibility == undecided {
			continue
		}
		if !e.acknowledgement {
			stream := history.Stream{Producer: fmt.Sprint(e.stream, " as send ", e.id), Partition: -1}
			if len(e.places) > 0 {
				stream = history.Stream{Producer: e.stream, Partition: e.places[0].log.key}
			}
			ids[e.send] = h.Send(stream)
		} else if e.txn == nil && l.isPromise(e.origin.acks) {
			h.Acknowledge(ids[e.send], e.result.Offset, 0)
		}
	}
	ended := map[*transaction]bool{nil: true}
	for _, s := range l.sends {
		if !ended[s.txn] {
			ended[s.txn] = true
			var members []history.ID
			for _, member := range s.txn.sends {
				if id, ok := ids[member]; ok {
					members = append(members, id)
				}
			}
			h.EndTransaction(members, s.txn.outcome)
		}
	}
	var final []history.Record
	for _, log := range l.logs {
		for _, s := range log.records {
			if s.visibility == visible {
				final = append(final, history.Record{Partition: log.key, Offset: s.offset, ID: ids[s.send]})
			}
		}
	}
	return h.Check(final, history.Gaps, history.LateUnknowns)
}

// isPromise reports whether an acknowledgement says that the record stays.
func (l *ledger) isPromise(acks client.Acks) bool {
	return acks == client.AcksAll || acks == client.AcksLeader && (l.world.cluster.size == 1 || !l.leadersChanged.Load())
}

func (l *ledger) checkSend(s *send) {
	w := l.world
	mustBeStored := w.routine && s.accepted && s.txn == nil && !s.origin.cutShort.Load() &&
		(s.origin.acks == client.AcksAll || !l.leadersChanged.Load())
	switch {
	case len(s.places) == 0 && mustBeStored:
		w.failf("not stored", "%s had record %d in its buffer, and there was no outage", s.origin.name, s.id)
	case len(s.places) == 0:
	case s.rejected:
		w.failf("wrong error", "record %d of %s is stored, although its error says that it is not", s.id, s.origin.name)
	case s.acknowledged && s.result.Partition >= 0 && s.result.Partition != s.places[0].log.Partition:
		w.failf("wrong result", "record %d is in %v, but was acknowledged in partition %d", s.id, s.places[0].log.TopicPartition, s.result.Partition)
	}
}
