package clientsim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/admin/drill/history"
	"ringlog/client"
	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

// sender is a producer, and what its program has been told about its records.
type sender struct {
	*actor
	*origin
	producer *client.Producer
	config   client.ProducerConfig
	txn      *transaction // nil unless it is transactional
	// unflushed are the records without a callback that no Flush has covered.
	unflushed []*send
	// hang is how long one of its callbacks will hang.
	hang        time.Duration
	hung        bool
	outstanding *atomic.Int64 // callbacks
	// interrupts says that its next commit is canceled when the coordinator gets it.
	interrupts bool
	// inDoubt says that the coordinator may have got a commit of its transaction.
	inDoubt bool
}

func (a *actor) producerConfig() client.ProducerConfig {
	r := a.dice
	config := client.ProducerConfig{
		Compression: pick(r, "", "", "", "lz4", "snappy"), BatchBytes: pick(r, 0, 0, 0, 500), Linger: pick(r, 0, 0, 5*time.Millisecond, time.Second),
		MaxBlock: time.Minute, DeliveryTimeout: 2 * time.Minute, BufferBytes: pick(r, 0, 0, 0, 8<<10),
	}
	if r.chance(20) {
		a.addPartitioner(&config)
	}
	if !a.world.routine && r.chance(40) {
		config.MaxBlock, config.DeliveryTimeout = pick(r, -1, 2*time.Second), pick(r, 5*time.Second, 20*time.Second)
		config.TransactionTimeout = pick(r, 0, 10*time.Second)
	}
	return config
}

// newSender tries until it succeeds. It returns nil if the actor has to stop.
func (a *actor) newSender(config client.ProducerConfig) *sender {
	s := &sender{actor: a, origin: &origin{name: a.nextName(), acks: config.Acks}, config: config, outstanding: new(atomic.Int64)}
	if a.errs() {
		s.hang = a.dice.between(0, hangMax)
	}
	s.beginTransaction()
	a.mu.Lock()
	a.origins = append(a.origins, s.origin)
	a.mu.Unlock()
	for ; a.active(); pacing.Sleep(a.ctx, time.Second) {
		err := a.call("NewProducer", a.config.RetryTimeout, func(ctx context.Context) (err error) {
			s.producer, err = a.client.NewProducer(ctx, config)
			return err
		})
		if err == nil {
			a.world.logf("%s is a producer with acks %d, id %q, linger %v, buffer %d, delivery timeout %v", s.origin.name, config.Acks, config.TransactionalID, config.Linger, config.BufferBytes, config.DeliveryTimeout)
			return s
		}
	}
	return nil
}

func (s *sender) beginTransaction() {
	if s.config.TransactionalID != "" {
		s.txn, s.inDoubt = &transaction{outcome: history.Aborted}, false
	}
}

// deliveryLimit bounds the time from buffering a record to its result.
func (s *sender) deliveryLimit() time.Duration {
	return s.config.DeliveryTimeout + s.hang + time.Second
}

func (s *sender) newSend(topic string, size int) *send {
	r := s.dice
	value := make([]byte, 4+size)
	for i := range value {
		value[i] = byte(r.Uint32())
	}
	next := &send{stream: s.origin.name, origin: s.origin, txn: s.txn, record: client.Record{Topic: topic, Value: value}}
	next.record.Key = pick(r, nil, nil, []byte{}, []byte{byte(r.IntN(8))})
	if r.chance(20) {
		next.record.Headers = []client.Header{{Key: []byte("name"), Value: []byte(s.origin.name)}}
		next.record.Timestamp = time.Now().Add(-r.between(0, time.Hour)).Truncate(time.Millisecond)
	}
	return next
}

// style is how a program learns the result of a record.
type style int

const (
	waiting style = iota
	withCallback
	withFlush
)

// produce overwrites the bytes that it has passed, as a program with one buffer does.
func (s *sender) produce(next *send, how style) error {
	l := &s.world.ledger
	l.begin(next)
	r := next.record
	r.Key, r.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
	defer clear(r.Key)
	defer clear(r.Value)
	admitLimit := max(s.config.MaxBlock, 0) + s.run.config.RetryTimeout
	if how == waiting {
		var result client.Result
		err := s.call("Produce", admitLimit+s.deliveryLimit(), func(ctx context.Context) (err error) {
			result, err = s.producer.Produce(ctx, r)
			return err
		})
		l.complete(next, result, err)
		return err
	}
	var done func(client.Result, error)
	if how == withCallback {
		done = s.callbackFor(next, admitLimit)
	}
	err := s.call("ProduceAsync", admitLimit, func(ctx context.Context) error { return s.producer.ProduceAsync(ctx, r, done) })
	l.locked(func() { next.accepted, next.rejected = err == nil, next.rejected || err != nil })
	switch {
	case err != nil && how == withCallback:
		s.outstanding.Add(-1)
	case err == nil && how == withFlush:
		s.unflushed = append(s.unflushed, next)
	}
	return err
}

func (l *ledger) complete(s *send, result client.Result, err error) {
	if errors.Is(err, client.ErrTooLarge) && len(s.record.Value) < 1<<20 {
		l.world.failf("wrong error", "record %d of %s fits into a batch of its own, and got %v", s.id, s.origin.name, err)
	}
	if err == nil {
		l.acknowledge(s, result)
	} else if isAny(err, client.ErrBufferFull, client.ErrTooLarge, client.ErrUnknownTopic, client.ErrInvalidRecord) {
		l.locked(func() { s.rejected = true })
	}
}

// callbackFor returns a callback that does not refer to the producer, which must be collectable after Close.
func (s *sender) callbackFor(next *send, admitLimit time.Duration) func(client.Result, error) {
	w, outstanding, due := s.world, s.outstanding, time.Now().Add(admitLimit+s.deliveryLimit())
	var hang time.Duration
	if !s.hung && s.dice.chance(50) && !w.calm.Load() {
		hang, s.hung = s.hang, true
	}
	panics, began, timeout := s.errs() && s.dice.chance(20), time.Now(), s.config.DeliveryTimeout
	// A record expires with the first one of its batch, which takes more records for this long.
	batchAge := max(s.config.Linger, 10*time.Millisecond) + timeout/128 + 50*time.Millisecond
	outstanding.Add(1)
	var calls atomic.Int32
	return func(result client.Result, err error) {
		if calls.Add(1) > 1 {
			w.failf("callback", "that of record %d ran twice", next.id)
		}
		if late := time.Since(due); late > 0 {
			w.failf("timeout", "the callback of record %d of %s ran %v late, with %v", next.id, next.origin.name, late, err)
		}
		if errors.Is(err, client.ErrTimeout) && time.Since(began) < timeout-batchAge {
			w.failf("early timeout", "record %d of %s timed out after %v of %v: %v", next.id, next.origin.name, time.Since(began), timeout, err)
		}
		w.checkError(next.origin.name, "a callback", err)
		w.ledger.complete(next, result, err)
		if hang > 0 {
			w.logf("a callback of %s hangs for %v", next.origin.name, hang)
			<-time.After(hang)
		}
		outstanding.Add(-1)
		if panics {
			failInCallback()
		}
	}
}

func (s *sender) flush() error {
	err := s.call("Flush", s.deliveryLimit(), s.producer.Flush)
	s.settle(err)
	return err
}

// settle takes the result of a Flush or Close for that of the records without a callback.
func (s *sender) settle(err error) {
	if err == nil {
		for _, flushed := range s.unflushed {
			s.world.ledger.acknowledge(flushed, client.Result{Partition: -1, Offset: -1})
		}
		if n := s.outstanding.Load(); n != 0 {
			s.world.failf("callback", "%d of %s have not returned after a flush", n, s.origin.name)
		}
	}
	s.unflushed = nil
}

func (s *sender) close() {
	b := bounds{limit: s.deliveryLimit() + 2*s.run.config.RetryTimeout, deadline: s.impatience(), afterCancel: closeGrace}
	if s.hung && s.hang > 0 && b.deadline == 0 && s.dice.chance(50) {
		b.deadline = time.Second
	}
	began := time.Now()
	err := s.callWithin("Producer.Close", b, s.producer.Close)
	if took := time.Since(began); err != nil && took >= min(closeGrace, cmp.Or(b.deadline, never))-slack { // it gives up just before its deadline
		s.cutShort.Store(true)
	}
	s.settle(err)
	noteClosed(s.world, "producer "+s.origin.name, s.producer)
	s.producer = nil
}

func (s *sender) endLimit() time.Duration { return s.deliveryLimit() + 3*s.run.config.RetryTimeout }

func (s *sender) setOutcome(outcome history.Outcome) {
	s.world.ledger.locked(func() { s.txn.outcome = outcome })
	if outcome != history.Unknown {
		s.unflushed = nil
		s.beginTransaction()
	}
}

func (s *sender) commit(consumers ...*client.Consumer) error {
	s.setOutcome(history.Unknown)
	err := s.call("CommitTransaction", s.endLimit(), func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if s.interrupts {
			s.interrupts = false
			s.manners.onEndTxn.Store(&cancel)
			defer s.manners.onEndTxn.Store(nil)
		}
		return s.producer.CommitTransaction(ctx, consumers...)
	})
	_, recordFailed := errors.AsType[*client.PartitionError](err)
	s.inDoubt = s.inDoubt || !recordFailed
	if err == nil {
		s.setOutcome(history.Committed)
	}
	return err
}

// abort reports whether the producer can be used again, and whether the transaction was committed after all.
func (s *sender) abort(consumers ...*client.Consumer) (usable, committed bool) {
	what := fmt.Sprintf("AbortTransaction of %d consumers", len(consumers))
	err := s.call(what, s.endLimit(), func(ctx context.Context) error { return s.producer.AbortTransaction(ctx, consumers...) })
	if err != nil && strings.HasSuffix(err.Error(), wire.UnknownTransactionalID) && !s.inDoubt {
		s.world.failf("wrong error", "%s has the only claim to its id and no commit in doubt, and its abort returned %v", s.origin.name, err)
	}
	committed = errors.Is(err, client.ErrAlreadyCommitted)
	if committed {
		s.setOutcome(history.Committed)
	} else if err == nil {
		s.setOutcome(history.Aborted)
	}
	return err == nil || committed, committed
}

// producerRole writes until the faults end. Its goal is to store one more record with the producer that it has by then.
func producerRole(p *process, name string) role {
	var recovered atomic.Bool
	p.world.goals.add(producing, func() string {
		if recovered.Load() {
			return ""
		}
		return name + " has not stored a record"
	})
	transactional := p.dice.chance(25)
	return func(a *actor) {
		for a.active() && !recovered.Load() {
			config := a.producerConfig()
			if config.Acks = pick(a.dice, client.AcksAll, client.AcksAll, client.AcksAll, client.AcksLeader, client.AcksNone); transactional {
				config.Acks, config.TransactionalID = client.AcksAll, name
			} else {
				config.TransactionTimeout = 0
			}
			s := a.newSender(config)
			if s == nil {
				return
			}
			for a.active() && !a.world.calm.Load() && s.step() {
			}
			if a.world.calm.Load() && s.recover() {
				recovered.Store(true)
			}
			if a.errs() {
				a.abandon(s.close)
			} else {
				a.release(s.close)
			}
		}
	}
}

// step reports whether the program keeps the producer.
func (s *sender) step() bool {
	r := s.dice
	var err error
	switch choice := r.IntN(100); {
	case choice < 25 && s.host.links[up].bytesPerSecond > 0 && s.burstBytes.Load() >= 200<<10:
		err = s.burst()
	case choice < 8 && !s.world.routine && s.txn == nil && s.config.Acks == client.AcksAll && s.config.DeliveryTimeout < time.Minute:
		s.outliveOlderRecord()
	case choice < 8 && s.world.routine:
		if err = s.produceKeyed(waiting); err == nil && pacing.Sleep(s.ctx, producerPauseMin+time.Second) == nil {
			err = cmp.Or(s.produceKeyed(withFlush), s.produceKeyed(withFlush))
		}
	case choice < 50:
		for range 1 + r.IntN(3) {
			err = cmp.Or(s.produce(s.newSend(eventsTopic, r.IntN(100)), pick(r, waiting, withCallback, withFlush)), err)
		}
	case choice < 65:
		err = s.burst()
	case choice < 72:
		err = s.flush()
	case choice < 76, choice < 90 && s.hung && s.hang > 0:
		return false
	case choice < 80 && s.errs():
		err = s.produce(s.newSend(eventsTopic, 1<<20+r.IntN(100)), waiting)
		if err == nil && s.config.Acks != client.AcksNone {
			s.world.failf("wrong result", "%s stored a record that is too large", s.origin.name)
		}
	}
	if !s.errs() { // else the program ends or goes on at once
		s.think(8 * time.Second)
	}
	if s.txn == nil || err == nil && r.chance(50) || err != nil && s.errs() {
		return true
	}
	if r.chance(80) && s.commit() == nil {
		return true
	}
	usable, _ := s.abort()
	return usable
}

// produceKeyed sends records to one partition.
func (s *sender) produceKeyed(how style) error {
	next := s.newSend(eventsTopic, 10)
	next.record.Key = []byte("key")
	return s.produce(next, how)
}

// outliveOlderRecord hides the responses until a record has expired, but not the next one in its partition. That must
// not be stored twice, and each Flush that waits for the first must get its failure.
func (s *sender) outliveOlderRecord() {
	if s.produceKeyed(waiting) != nil || s.flush() != nil {
		return
	}
	var running sync.WaitGroup
	defer running.Wait()
	s.silenceDownlink(+1)
	running.Go(func() {
		select {
		case <-time.After(s.config.DeliveryTimeout + 500*time.Millisecond):
		case <-s.world.calmed:
		case <-s.ctx.Done():
		}
		s.silenceDownlink(-1)
	})
	if s.produceKeyed(withFlush) != nil {
		return
	}
	var results [2]error
	var flushes sync.WaitGroup
	for i := range results {
		flushes.Go(func() { results[i] = s.producer.Flush(s.ctx) })
	}
	pacing.Sleep(s.ctx, 1500*time.Millisecond)
	_ = s.produceKeyed(waiting)
	flushes.Wait()
	if (results[0] == nil) != (results[1] == nil) && s.active() {
		s.world.failf("wrong result", "two calls of Flush of %s waited for the same record, and returned %v", s.origin.name, results)
	}
	s.settle(errors.Join(results[:]...))
}

func (s *sender) burst() error {
	const recordBytes = 2000
	count := min(s.burstBytes.Load()/recordBytes, pick[int64](s.dice, 10, 150, 150))
	s.burstBytes.Add(-count * recordBytes)
	how, key := pick(s.dice, withCallback, withFlush), pick(s.dice, nil, []byte("key"))
	s.world.logf("%s sends a burst of %d", s.origin.name, count)
	for range count {
		next := s.newSend(bulkTopic, recordBytes)
		next.record.Key = key
		if err := s.produce(next, how); err != nil {
			return err
		}
	}
	return nil
}

// recover reports whether the producer has stored a record. Only a transactional one may have to be replaced for that.
func (s *sender) recover() bool {
	_ = s.flush() // its records may have been sent during the faults
	for began := time.Now(); s.active(); pacing.Sleep(s.ctx, time.Second) {
		err := s.produce(s.newSend(eventsTopic, 10), waiting)
		if s.txn != nil && err == nil {
			err = s.commit()
		}
		if err == nil {
			return true
		}
		if time.Since(began) > producerRecoveryTime {
			s.world.failf("stuck", "%s still fails %v after the last fault: %v", s.origin.name, time.Since(began), err)
			return true
		}
		if s.txn != nil {
			if usable, _ := s.abort(); !usable {
				break
			}
		}
	}
	return false
}

// writeLastRecords adds a record to each partition that programs read.
func (a *actor) writeLastRecords() {
	w, s := a.world, a.newSender(client.ProducerConfig{ManualPartition: true, DeliveryTimeout: producerRecoveryTime})
	defer s.close()
	for _, name := range []string{eventsTopic, bulkTopic} {
		topic, _ := w.cluster.current().Topic(name)
		for number := range int32(len(topic.Partitions)) {
			next := s.newSend(name, 10)
			next.record.Partition = number
			if err := s.produce(next, waiting); err != nil {
				w.failf("stuck", "a new producer fails after the last fault: %v", err)
			}
		}
	}
}
