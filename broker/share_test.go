package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/group/txn"
	"ringlog/meta"
	"ringlog/record"
)

// queueID is not valid UTF-8, which must survive the calls between brokers.
const queueID = "workers\xff"

// queueRig is a share group on "orders". Broker 1 leads the topic and broker 2 coordinates the group.
type queueRig struct {
	*clusterRig
	orders broker.SharePartition
}

func newQueue(c *clusterRig, settings ...string) queueRig {
	_, err := c.nodes[2].FindGroupCoordinator(c.Context(), queueID)
	c.check(err)
	settle()
	c.elect(meta.OffsetsTopic, 2)
	q := queueRig{c, broker.SharePartition{Topic: c.nodes[1].topic("orders").ID}}
	c.check(q.set(append([]string{"share.auto.offset.reset=earliest"}, settings...)...))
	q.join("m", "orders")
	return q
}

func withQueue(t *testing.T, settings []string, test func(q queueRig)) {
	withCluster(t, func(c *clusterRig) { test(newQueue(c, settings...)) })
}

func (q queueRig) alter(a meta.ConfigAlteration, settings ...string) error {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		a.Changes = append(a.Changes, meta.ConfigChange{Name: name, Value: value})
	}
	results, err := q.nodes[2].AlterConfigs(q.Context(), []meta.ConfigAlteration{a}, false)
	q.check(err)
	settle()
	return results[0]
}

func (q queueRig) set(settings ...string) error {
	return q.alter(meta.ConfigAlteration{Scope: meta.ConfigOfGroup, Group: queueID}, settings...)
}

func (q queueRig) setTopic(name string, settings ...string) {
	q.check(q.alter(meta.ConfigAlteration{Scope: meta.ConfigOfTopic, Topic: q.nodes[2].topic(name).ID}, settings...))
}

func (q queueRig) heartbeat(member string, epoch int32, topics ...string) (*group.ShareHeartbeatAnswer, error) {
	return q.nodes[2].ShareHeartbeat(q.Context(), &group.ShareHeartbeat{GroupID: queueID, MemberID: member, Epoch: epoch, Names: topics})
}

func (q queueRig) join(member, topic string) *group.ShareHeartbeatAnswer {
	answer, err := q.heartbeat(member, group.JoinEpoch, topic)
	q.check(err)
	return answer
}

// keyed returns a batch with one record for each key.
func keyed(keys ...string) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	for _, key := range keys {
		b.Append(time.Now().UnixMilli(), []byte(key), []byte("v"), record.Header{Key: []byte("h"), Value: []byte(key)})
	}
	batch, _ := b.Build()
	return batch
}

func toTopic(topic *broker.Topic, partition int32) func(*broker.Produce) {
	return func(p *broker.Produce) { p.Parts[0].Topic, p.Parts[0].Partition = topic, partition }
}

func (q queueRig) produce(keys ...string) { q.check(q.nodes[1].send(keyed(keys...)).result()) }

func (q queueRig) describe() broker.QueuePartition {
	q.Helper()
	queue, err := q.nodes[3].Queues().Describe(q.Context(), queueID)
	q.check(err)
	return queue.Partitions[0]
}

type worker struct {
	*broker.ShareSession
	q queueRig
}

func (q queueRig) worker(node int32) worker {
	s, err := q.nodes[node].Queues().OpenSession(queueID)
	q.check(err)
	q.Cleanup(s.Close)
	return worker{s, q}
}

// fetch returns the acquired ranges as "first-last#count", or the error.
func (w worker) fetch(wait time.Duration) string {
	records := w.Fetch(w.q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{w.q.orders}, RecordsMax: 1000, BytesMax: 1 << 20, Wait: wait})
	defer records.Release()
	var ranges []string
	for _, part := range records.Parts {
		if part.Err != nil {
			return part.Err.Error()
		}
		present := map[int64]bool{}
		eachRecord(part.Batches, func(r *record.Record) { present[r.Offset] = true })
		for _, a := range part.Acquired {
			ranges = append(ranges, fmt.Sprintf("%d-%d#%d", a.First, a.Last, a.Count))
			for offset := a.First; offset <= a.Last; offset++ {
				if !present[offset] {
					return fmt.Sprint("no record at ", offset)
				}
			}
		}
	}
	return strings.Join(ranges, " ")
}

func eachRecord(batches [][]byte, visit func(*record.Record)) {
	var reader record.Reader
	defer reader.Close()
	for data := slices.Concat(batches...); len(data) > 0; {
		batch, rest, _ := record.Next(data)
		for reader.Reset(batch); reader.Next(); {
			visit(reader.Record())
		}
		data = rest
	}
}

func (w worker) expect(wait time.Duration, want string) {
	w.q.Helper()
	if got := w.fetch(wait); got != want {
		w.q.Fatalf("fetched %q, want %q", got, want)
	}
}

func (w worker) try(acks ...share.Ack) error {
	parts := []broker.ShareAcks{{SharePartition: w.q.orders, Acks: acks}}
	w.Acknowledge(w.q.Context(), parts)
	return parts[0].Err
}

func (w worker) ack(first, last int64, kind share.AckType) {
	w.q.Helper()
	w.q.check(w.try(share.Ack{First: first, Last: last, Type: kind}))
}

func TestInvalidShareSettingsAreRejected(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.createTopic(q.nodes[1], "dlq.plain", 1, 2, 3)
		q.createTopic(q.nodes[1], "dlq.compacted", 1, 2, 3)
		q.setTopic("dlq.compacted", "errors.deadletterqueue.group.enable=true", "cleanup.policy=compact")
		for _, setting := range []string{"share.record.lock.duration.ms=14999", "share.delivery.count.limit=11", "share.auto.offset.reset=by_duration:P",
			"share.auto.offset.reset=none", "ringlog.share.retry.backoff.ms=3600001", "ringlog.share.ordering=partition",
			"errors.deadletterqueue.topic.name=failures", "errors.deadletterqueue.topic.name=dlq.plain", "errors.deadletterqueue.topic.name=dlq.compacted"} {
			q.expectError(q.set(setting), meta.ErrInvalidConfig)
		}
		q.check(q.set("errors.deadletterqueue.topic.name=dlq.later"))
		_, err := q.heartbeat("m", group.JoinEpoch, "dlq.later")
		q.expectError(err, group.ErrInvalidRequest)
	})
}

func TestInitialOffsetIsStoredBeforeAFailover(t *testing.T) {
	for reset, want := range map[string]string{"latest": "2-2#1", "by_duration:PT10S": "1-2#1"} {
		withQueue(t, nil, func(q queueRig) {
			q.check(q.set("share.auto.offset.reset=" + reset))
			q.produce("old")
			pass(20 * time.Second)
			q.produce("recent")
			q.worker(1).fetch(0)
			q.produce("new")
			q.elect("orders", 3)
			q.worker(3).expect(0, want)
		})
	}
}

func TestAcknowledgementsWaitForTheCoordinatorAndLocksOutlastIt(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		w := q.worker(1)
		q.produce("a", "b", "c")
		w.expect(0, "0-2#1")
		q.nodes[2].calls.shut()
		q.expectError(w.try(share.Ack{First: 0, Last: 0, Type: share.Release}), broker.ErrShareUnconfirmed)
		w.expect(time.Second, "")
		q.elect(meta.OffsetsTopic, 3)
		w.ack(1, 2, share.Accept)
		w.expect(0, "0-0#2")
	})
}

func TestDeposedLeaderCannotConfirmAcknowledgements(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		old := q.worker(1)
		q.produce("a", "b")
		old.expect(0, "0-1#1")
		old.ack(0, 0, share.Accept)
		q.depose(q.nodes[1])
		current := q.worker(q.nodes[2].topic("orders").Partitions[0].Leader)
		current.expect(5*time.Second, "1-1#1")
		q.expectError(old.try(share.Ack{First: 1, Last: 1, Type: share.Accept}), broker.ErrNotLeader)
		if got := q.describe(); got.Start != 1 || got.InFlight != 1 {
			q.Fatalf("%+v", got)
		}
	})
}

func TestWaitingFetchesAreWoken(t *testing.T) {
	withQueue(t, []string{"share.record.lock.duration.ms=15000"}, func(q queueRig) {
		a, b := q.worker(1), q.worker(1)
		after := func(want time.Duration, w worker, ranges string, cause func()) {
			q.Helper()
			began := time.Now()
			time.AfterFunc(time.Second, cause)
			if w.expect(time.Hour, ranges); time.Since(began).Round(time.Second) != want {
				q.Fatalf("%s came after %v, want %v", ranges, time.Since(began), want)
			}
			settle()
		}
		after(time.Second, a, "0-0#1", func() { q.nodes[1].send(keyed("a")) })
		after(time.Second, b, "0-0#2", a.Close)
		a = q.worker(1)
		after(16*time.Second, a, "0-0#3", func() { _ = b.try(share.Ack{Type: share.Renew}) })
		a.ack(0, 0, share.Accept)
		q.check(q.set("ringlog.share.delivery.delay.ms=5000"))
		after(6*time.Second, a, "1-1#1", func() { q.nodes[1].send(keyed("b")) })
		after(time.Second, a, broker.ErrNotLeader.Error(), func() { q.elect("orders", 3) })
	})
}

func TestResetReachesALeaderThatHasTheStateInMemory(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		w := q.worker(1)
		q.produce("a", "b", "c")
		w.expect(0, "0-2#1")
		w.ack(0, 2, share.Accept)
		_, err := q.heartbeat("m", group.LeaveEpoch)
		q.check(err)
		q.check(q.nodes[2].AlterShareOffsets(q.Context(), &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: q.orders.Topic, Offset: 1}}}))
		q.worker(1).expect(0, "1-2#1")
		if pass(3 * time.Minute); q.nodes[1].Queues().Metrics().Partitions != 0 {
			q.Fatal("an idle share-partition stays in memory")
		}
		w.expect(0, "1-2#2")
	})
}

func TestFiftyWorkersOnEightPartitionsAllGetWork(t *testing.T) {
	withQueue(t, []string{"share.partition.max.record.locks=100"}, func(q queueRig) {
		spec := broker.TopicSpec{Name: "jobs", Partitions: -1, ReplicationFactor: -1, Replicas: slices.Repeat([][]int32{{1, 2, 3}}, 8)}
		_, err := q.nodes[1].CreateTopics(q.Context(), []broker.TopicSpec{spec}, false)
		q.check(err)
		settle()
		_, err = q.heartbeat("m", group.LeaveEpoch)
		q.check(err)
		jobs := q.nodes[1].topic("jobs")
		for partition := range int32(8) {
			q.check(q.nodes[1].send(keyed(make([]string, 2000)...), toTopic(jobs, partition)).result())
		}
		for i := range 50 {
			q.join(fmt.Sprint(i), "jobs")
		}
		var running sync.WaitGroup
		done := make([]int64, 50)
		for i := range done {
			w, fetch := q.worker(1), broker.ShareFetch{RecordsMax: 100, Exact: true, BytesMax: 1 << 20, Wait: 20 * time.Second}
			for _, p := range q.join(fmt.Sprint(i), "jobs").Assignment[0].Partitions {
				fetch.Partitions = append(fetch.Partitions, broker.SharePartition{Topic: jobs.ID, Partition: p})
			}
			running.Go(func() { // one fetch takes all locks of a partition, and the next one follows its acknowledgement at once
				var acks []broker.ShareAcks
				for first := true; first || len(acks) > 0; first = false {
					w.StartAcknowledge(acks)
					records := w.Fetch(q.Context(), fetch)
					acks = nil
					for _, part := range records.Parts {
						for _, a := range part.Acquired {
							acks = append(acks, broker.ShareAcks{SharePartition: part.SharePartition, Acks: []share.Ack{{First: a.First, Last: a.Last, Type: share.Accept}}})
							done[i] += a.Last - a.First + 1
						}
					}
					records.Release()
					<-time.After(time.Second)
				}
			})
		}
		running.Wait()
		if m := q.nodes[1].Queues().Metrics(); slices.Min(done) == 0 || m.Acquired != 16_000 || m.Accepted != 16_000 {
			q.Fatalf("records by worker: %v; %+v", done, m)
		}
	})
}

func TestRecordsPassABackedOffRecordThatSurvivesFailovers(t *testing.T) {
	withQueue(t, []string{"ringlog.share.retry.backoff.ms=600000"}, func(q queueRig) {
		w := q.worker(1)
		q.produce("stuck")
		w.expect(0, "0-0#1")
		due := time.Now().Add(10 * time.Minute)
		w.ack(0, 0, share.Release)
		for first := int64(1); first <= 100_000; first += 5000 {
			q.produce(make([]string, 5000)...)
			w.expect(0, fmt.Sprintf("%d-%d#1", first, first+4999))
			w.ack(first, first+4999, share.Accept)
		}
		q.elect(meta.OffsetsTopic, 3) // both now load what was stored
		q.elect("orders", 2)
		if got := q.describe(); got.Start != 0 || got.Lag != 1 || got.BackedOff != 1 || got.End != 100_001 || got.OldestMillis <= 0 {
			q.Fatalf("%+v", got)
		}
		if q.worker(2).expect(time.Hour, "0-0#2"); time.Since(due).Abs() > time.Second {
			q.Fatalf("delivered %v after it was due", time.Since(due))
		}
	})
}

// letters returns the records of a topic that broker 3 leads, as "key=value header=value ...".
func (q queueRig) letters(name string) (letters []string) {
	f, done := q.nodes[3].NewFetch(), make(chan struct{})
	defer f.Release()
	part := f.Add()
	part.Topic, part.BytesMax, f.BytesMax, f.Done = q.nodes[3].topic(name), 1<<20, 1<<20, func(*broker.Fetch) { close(done) }
	f.Start(q.Context())
	<-done
	eachRecord(f.Parts[0].Batches, func(r *record.Record) {
		text, headers := fmt.Sprintf("%s=%s", r.Key, r.Value), r.Headers()
		for h, ok := headers.Next(); ok; h, ok = headers.Next() {
			if name := string(h.Key); name != share.HeaderTopicID && name != share.HeaderGroup && name != share.HeaderChecksum {
				text += fmt.Sprintf(" %s=%s", name[strings.LastIndexByte(name, '.')+1:], h.Value)
			}
		}
		letters = append(letters, text)
	})
	return letters
}

func (q queueRig) createDeadLetterTopic(name string, settings ...string) {
	q.createTopic(q.nodes[3], name, 3, 2, 1)
	q.setTopic(name, append(settings, "errors.deadletterqueue.group.enable=true")...)
}

func TestDeadLettersOutlastAnOutageAndAFailover(t *testing.T) {
	settings := []string{"errors.deadletterqueue.topic.name=dlq.orders", "errors.deadletterqueue.copy.record.enable=true", "share.delivery.count.limit=2"}
	withQueue(t, settings, func(q queueRig) {
		w := q.worker(1)
		q.produce("a", "b", strings.Repeat("c", 1000))
		w.expect(0, "0-2#1")
		q.check(w.try(share.Ack{Type: share.Reject, Reason: "malformed"}, share.Ack{First: 1, Last: 1, Type: share.Release}, share.Ack{First: 2, Last: 2, Type: share.Reject}))
		w.expect(0, "1-1#2")
		w.ack(1, 1, share.Release)
		if settle(); q.describe().DeadPending != 3 || !strings.Contains(q.describe().DeadLetterError, "create dlq.orders") {
			q.Fatalf("without the topic: %+v", q.describe())
		}
		q.elect("orders", 2) // and no worker comes
		q.createDeadLetterTopic("dlq.orders", "max.message.bytes=1000")
		pass(30 * time.Second)
		if got, want := q.letters("dlq.orders"), []string{
			"a=v h=a topic=orders partition=0 offset=0 count=1 message=malformed cause=rejected copied=true",
			"b=v h=b topic=orders partition=0 offset=1 count=2 message=Offset delivery count exceeded the threshold. cause=exhausted copied=true",
			"= topic=orders partition=0 offset=2 count=1 message=Offset rejected by client. cause=rejected omitted=size",
		}; !slices.Equal(got, want) {
			q.Fatalf("dead letters:\n%s", strings.Join(got, "\n"))
		}
		if got := q.describe(); got.Lag != 0 || got.Dead != 3 {
			q.Fatalf("%+v", got)
		}
		redriven, err := q.nodes[3].Queues().Redrive(q.Context(), queueID, q.orders, share.Redrive{Offsets: []int64{0, 2}})
		if q.check(err); redriven.Revived != 2 || q.describe().Dead != 1 {
			q.Fatalf("%+v, %+v", redriven, q.describe())
		}
		q.worker(2).expect(0, "0-0#1 2-2#1")
	})
}

func TestDeadLetterLoopIsBroken(t *testing.T) {
	withQueue(t, []string{"errors.deadletterqueue.topic.name=dlq.first"}, func(q queueRig) {
		q.createDeadLetterTopic("dlq.first")
		q.setTopic("orders", "errors.deadletterqueue.group.enable=true")
		var b record.Builder
		b.Reset(record.BuilderOptions{})
		for _, path := range []string{"dlq.first", "dlq.other"} {
			b.Append(time.Now().UnixMilli(), nil, nil, append(letterHeaders("jobs", 0, ""), record.Header{Key: []byte(share.HeaderPath), Value: []byte(path)})...)
		}
		batch, _ := b.Build()
		q.check(q.nodes[1].send(batch).result())
		w := q.worker(1)
		w.expect(0, "0-1#1")
		w.ack(0, 1, share.Reject)
		settle()
		if got := q.letters("dlq.first"); len(got) != 1 || !strings.HasSuffix(got[0], "path=dlq.other,orders") || q.nodes[1].Queues().Metrics().DeadLetterLoops != 1 || q.describe().Lag != 0 {
			q.Fatalf("letters %q, %+v", got, q.describe())
		}
	})
}

func TestKeyOrderHoldsAcrossAFailover(t *testing.T) {
	withQueue(t, []string{"ringlog.share.ordering=key", "ringlog.share.retry.backoff.ms=5000"}, func(q queueRig) {
		w := q.worker(1)
		q.produce("a", "a", "b")
		q.produce("b", "c")
		w.expect(0, "0-0#1 2-2#1 4-4#1")
		w.ack(0, 0, share.Release)
		w.ack(2, 2, share.Accept)
		q.elect("orders", 3)
		w = q.worker(3)
		w.expect(0, "3-4#1")
		w.expect(time.Minute, "0-0#2")
		w.ack(0, 0, share.Accept)
		w.expect(0, "1-1#1")
	})
}

func TestShareGroupReadsCommittedTransactionsOnly(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		q := newQueue(c, "share.isolation.level=read_committed")
		w := q.worker(1)
		for _, commit := range []bool{false, true} {
			c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
			w.expect(time.Second, "")
			c.check(endTransaction(c.T, coordinator.Broker, p, commit))
			p = initProducer(c.T, coordinator.Broker)
		}
		w.expect(0, "2-2#1")
		if w.ack(2, 2, share.Accept); q.describe().Lag != 0 {
			c.Fatalf("%+v", q.describe())
		}
	})
}

func TestShareGroupReadsTieredRecordsAndCountsLosses(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.check(c.alter("local.retention.bytes=0"))
		pass(10 * time.Second)
		c.expectLocalStarts([3]int64{3, 3, 3})
		q := newQueue(c.clusterRig)
		w := q.worker(1)
		var got []string
		for fetched := w.fetch(time.Second); fetched != "" && len(got) < 5; fetched = w.fetch(time.Second) {
			got = append(got, fetched)
		}
		if described := q.describe(); described.InFlight != 4 || described.OldestMillis <= 0 {
			c.Fatalf("fetched %v: %+v", got, described)
		}
		w.ack(0, 3, share.Release)
		c.trim(2)
		if w.expect(time.Second, "2-3#2"); q.describe().Lost != 2 {
			c.Fatalf("%+v", q.describe())
		}
	})
}

// This test runs a standalone broker in real time.
func TestShareGroupSkipsCompactedRecords(t *testing.T) {
	t.Parallel() // it mostly waits for the cleaner
	store := simulatedEngine(t)
	b, _ := brokertest.Start(t, store, brokertest.Options{Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
	c := &clusterRig{T: t}
	n := &rigNode{Broker: b, rig: c}
	c.nodes = [4]*rigNode{nil, n, n, n}
	orders := brokertest.CreateTopic(t, b, "orders", 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
	q := queueRig{c, broker.SharePartition{Topic: orders.ID}}
	_, err := b.FindGroupCoordinator(t.Context(), queueID)
	c.check(err)
	c.check(b.AlterShareOffsets(t.Context(), &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: orders.ID}}}))
	w := q.worker(1)
	q.produce("a", "b", "c")
	w.expect(time.Minute, "0-2#1")
	w.ack(0, 2, share.Release)
	for _, key := range []string{"b", "d", "d"} {
		q.produce(key)
	}

	c.check(store.SetCleanSettings(t.Context(), engine.CleanSettings{Interval: time.Millisecond, KeyBytes: 1 << 20}))
	end := int64(6)
	for ; n.fetch(4, func(f *broker.Fetch) { f.SkipRemoved = true }).offsets[0] == 4; end++ {
		<-time.After(100 * time.Millisecond)
		q.produce(fmt.Sprint("filler", end)) // rolls the segment
	}
	var got string
	for q.describe().Waiting > 0 {
		got += w.fetch(time.Minute) + " "
	}
	if described := q.describe(); !strings.HasPrefix(got, "0-0#2 2-2#2 3-3#1 5-") || described.InFlight != end-2 || described.Lost != 0 {
		t.Fatalf("fetched %s of %d offsets: %+v", got, end, described)
	}
	if done, err := b.Queues().Redrive(t.Context(), queueID, q.orders, share.Redrive{Offsets: []int64{4}}); err != nil || done.Revived != 0 || len(done.Expired) != 1 {
		t.Fatalf("re-drive of a compacted record: %+v, %v", done, err)
	}
}
