package broker_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

var copiesToLetters = []string{"errors.deadletterqueue.topic.name=dlq.orders", "errors.deadletterqueue.copy.record.enable=true"}

// acquireCompressed produces one gzip batch and acquires its records.
func (q queueRig) acquireCompressed(fill func(b *record.Builder, now int64)) worker {
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: record.CodecGzip})
	fill(&b, time.Now().UnixMilli())
	batch, err := b.Build()
	q.check(err)
	q.check(q.nodes[1].send(batch).result())
	w := q.worker(1)
	records := w.Fetch(q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 10, BytesMax: 1 << 20})
	records.Release()
	return w
}

func TestLettersAndRedriveStreamTheirSources(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.createDeadLetterTopic("dlq.orders", "max.message.bytes=2147483647")
		w := q.acquireCompressed(func(b *record.Builder, now int64) {
			b.Append(now, []byte("headers"), nil, make([]record.Header, 500_000)...)
			b.Append(now, []byte("huge"), make([]byte, 65<<20))
			b.Append(now, []byte("small"), []byte("v"))
		})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.ack(0, 2, share.Reject)
		settle()
		got, err := q.nodes[1].Queues().Redrive(q.Context(), queueID, q.orders, share.Redrive{Offsets: []int64{0, 1, 2}, Checksums: map[int64]uint32{0: 7}})
		runtime.ReadMemStats(&after)
		if q.check(err); got.Revived != 2 || len(got.Expired) != 1 {
			q.Errorf("%+v, want only the wrong checksum to expire", got)
		}
		allocated := (after.TotalAlloc - before.TotalAlloc) >> 20
		if q.Logf("%d MiB allocated", allocated); allocated > 60 {
			q.Error("the records were decoded into memory")
		}
	})
}

func TestLetterThatExceedsALimitSaysSo(t *testing.T) {
	for _, limits := range [][]string{{"max.message.bytes=1000", "compression.type=uncompressed"}, {"max.message.bytes=1000", "max.decompressed.message.bytes=1000"}} {
		withQueue(t, copiesToLetters, func(q queueRig) {
			q.createDeadLetterTopic("dlq.orders", limits...)
			q.acquireCompressed(func(b *record.Builder, now int64) {
				b.Append(now, []byte("over"), make([]byte, 2000))
				b.Append(now, []byte("fits"), make([]byte, 900))
			}).ack(0, 1, share.Reject)
			settle()
			if got := q.letters("dlq.orders"); len(got) != 2 || !strings.HasSuffix(got[0], "omitted=size") || !strings.HasPrefix(got[1], "fits=") || q.nodes[1].Queues().Metrics().OmittedCopies != 1 {
				q.Errorf("%v: letters %.200q", limits, got)
			}
		})
	}
}

func TestCreatedDeadLetterTopicTakesTheRecordsOfItsSource(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.check(q.alter(meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: meta.EveryBroker}, "errors.deadletterqueue.auto.create.topics.enable=true"))
		q.setTopic("orders", "max.message.bytes=5000000")
		q.acquireCompressed(func(b *record.Builder, now int64) { b.Append(now, nil, nil) }).ack(0, 0, share.Reject)
		settle()
		if got := q.nodes[1].topic("dlq.orders").Config.MessageBytesMax; got != 5_000_000 {
			q.Errorf("max.message.bytes is %d", got)
		}
	})
}

// The engines of the rig store batches of up to 2 MiB.
func TestLetterAboveTheEnginesLimitDoesNotStopTheQueue(t *testing.T) {
	for compression, want := range map[string]string{"producer": "copied=true", "uncompressed": "omitted=size"} {
		withQueue(t, copiesToLetters, func(q queueRig) {
			q.createDeadLetterTopic("dlq.orders", "max.message.bytes=100000000", "compression.type="+compression)
			q.acquireCompressed(func(b *record.Builder, now int64) {
				b.Append(now, []byte("large"), make([]byte, 3<<20))
				b.Append(now, []byte("small"), nil)
			}).ack(0, 1, share.Reject)
			settle()
			if got := q.letters("dlq.orders"); len(got) != 2 || !strings.HasSuffix(got[0], want) || !strings.HasPrefix(got[1], "small=") {
				q.Errorf("%s: letters %.20q: %s", compression, got, q.describe().DeadLetterError)
			}
		})
	}
}

func TestLettersWaitOnlyForTheMemoryThatTheyNeed(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.createDeadLetterTopic("dlq.orders", "max.message.bytes=100000000")
		memory, size := q.nodes[1].LetterMemory()
		q.check(memory.Acquire(q.Context(), size))
		q.acquireCompressed(func(b *record.Builder, now int64) {
			b.Append(now, []byte("small"), nil)
			b.Append(now, []byte("large"), make([]byte, 900_000))
		}).ack(0, 1, share.Reject)
		for want, freed := range []int64{0, 2 << 20, size - 2<<20} {
			memory.Release(freed)
			if settle(); len(q.letters("dlq.orders")) != want {
				q.Errorf("after %d more bytes were freed: letters %.20q, want %d", freed, q.letters("dlq.orders"), want)
			}
		}
		if !memory.TryAcquire(size) {
			q.Error("memory is still reserved")
		}
	})
}

func TestCopiesWaitUntilTheACLsAreKnown(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		var known atomic.Bool
		q.nodes[1].SetCheckCopy(func(_, _ string) error {
			if known.Load() {
				return nil
			}
			return share.ErrReadersUnknown
		})
		q.createDeadLetterTopic("dlq.orders")
		q.acquireCompressed(func(b *record.Builder, now int64) { b.Append(now, []byte("job"), nil) }).ack(0, 0, share.Reject)
		if settle(); !strings.Contains(q.describe().DeadLetterError, "ACLs") {
			q.Errorf("%+v, want a letter that waits", q.describe())
		}
		known.Store(true)
		pass(10 * time.Second) // simulated
		if got := q.letters("dlq.orders"); len(got) != 1 || !strings.HasSuffix(got[0], "copied=true") {
			q.Errorf("letters %q", got)
		}
	})
}
