package nativetest

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestFetch(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{Settings: map[string]string{"log.cleaner.backoff.ms": "100"}},
		abortedRecordsStayHidden,
		positionPassesMarkers,
		latestStopsAtOpenTransaction,
		compactedGapsArePassed,
		busyPartitionStarvesNone,
		damagedBatchIsReported,
		needlessResumeChangesNothing,
		seekSparesOtherPartitions,
		failedSeekKeepsPosition,
		failedCheckKeepsPosition,
		expiredOffsetContinuesAtStart,
		earliestFollowsRetention,
		namedPartitionsAreExact,
		foreignBatchesAreRead,
	)
}

// Interleaved, compressed and empty transactions must show only what is committed, from any offset and in any portions.
func abortedRecordsStayHidden(f *fixture) {
	f.create(1)
	random := rand.New(rand.NewPCG(1, 2))
	var producers [3]*client.Producer
	for i, codec := range []string{"none", "lz4", "gzip"} {
		producers[i] = f.producer(client.ProducerConfig{TransactionalID: f.name + codec, Compression: codec, TransactionTimeout: 5 * time.Minute})
	}
	var open [3][]int
	var committed []int // offsets
	end := func(i int, commit bool) {
		if commit {
			f.check(producers[i].CommitTransaction(f.ctx))
			committed = append(committed, open[i]...)
		} else {
			f.check(producers[i].AbortTransaction(f.ctx))
		}
		open[i] = nil
	}
	write := func(i int) {
		result, err := producers[i].Produce(f.ctx, client.Record{Topic: f.name, Value: make([]byte, 200)})
		f.check(err)
		open[i] = append(open[i], int(result.Offset))
	}
	for range 50 {
		if i := random.IntN(3); random.IntN(5) < 3 {
			write(i)
		} else {
			end(i, random.IntN(2) == 0)
		}
	}
	for i := range producers {
		write(i)
		end(i, true)
	}
	slices.Sort(committed)
	for _, prefetch := range []int{1, 700, 0} {
		c := f.consumer(client.ConsumerConfig{PrefetchBytes: prefetch, MaxPollRecords: 1})
		for from := 0; from < committed[len(committed)-1]; from += 3 {
			f.check(c.Seek(f.ctx, f.partition(0), client.AtOffset(int64(from))))
			first, _ := slices.BinarySearch(committed, from)
			for _, want := range committed[first:] {
				if got := f.read(c, 1)[0].Offset; got != int64(want) {
					f.Fatalf("from offset %d with PrefetchBytes %d: read offset %d, want %d", from, prefetch, got, want)
				}
			}
		}
	}
}

// A log that ends in aborted records and markers must move the position to its end, so that no lag remains.
func positionPassesMarkers(f *fixture) {
	f.create(1)
	p, c := f.transactional(), f.member(client.ConsumerConfig{})
	f.send(p, 0, 1)
	f.check(p.CommitTransaction(f.ctx))
	f.send(p, 1, 3)
	f.check(errors.Join(p.Flush(f.ctx), p.AbortTransaction(f.ctx)))
	f.wantNext(c, 0)
	f.await("the end", func() bool { return len(f.pollBriefly(c)) == 0 && c.Offsets()[f.partition(0)] == 5 })
	f.check(c.Commit(f.ctx))
	f.wantCommitted(5)
}

// A start at the end must lie before an open transaction, whose records would otherwise be missed.
func latestStopsAtOpenTransaction(f *fixture) {
	f.create(1)
	p := f.transactional()
	f.send(p, 0, 2)
	f.check(p.Flush(f.ctx))
	c := f.consumer(client.ConsumerConfig{Start: client.Latest()})
	f.check(p.CommitTransaction(f.ctx))
	f.wantNext(c, 0, 1)
}

// Compaction can remove the start, the middle or the end of a batch. Reading from any offset must pass such gaps.
func compactedGapsArePassed(f *fixture) {
	f.create(1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01", "max.compaction.lag.ms=100")
	p, n := f.producer(client.ProducerConfig{Linger: time.Minute, Compression: "snappy"}), 0
	write := func(keys string) {
		for _, key := range keys {
			r := f.numbered(n)
			r.Key = []byte{byte(key)}
			f.check(p.ProduceAsync(f.ctx, r, nil))
			n++
		}
		f.check(p.Flush(f.ctx))
	}
	for _, keys := range []string{"xaxbxx", "xxx", "cx"} {
		write(keys)
	}
	c := f.consumer(client.ConsumerConfig{MaxPollRecords: 1, PrefetchBytes: 1})
	readFrom := func(offset int) int {
		f.check(c.Seek(f.ctx, f.partition(0), client.AtOffset(int64(offset))))
		return numbersOf(f.read(c, 1))[0]
	}
	f.await("compaction", func() bool {
		write("z")
		f.pollBriefly(c)
		return readFrom(4) == 9
	})
	for offset, want := range []int{1, 1, 3, 3, 9, 9, 9, 9, 9, 9} {
		if got := readFrom(offset); got != want {
			f.Errorf("from offset %d: read %d, want %d", offset, got, want)
		}
	}
	readFrom(0)
	f.wantNext(c, 3, 9)
}

// A busy partition must not starve another of the same broker, even if each batch exceeds PrefetchBytes.
func busyPartitionStarvesNone(f *fixture) {
	f.create(2)
	p := f.producer(client.ProducerConfig{ManualPartition: true, BatchBytes: 1})
	f.send(p, 0, 40)
	f.check(p.Flush(f.ctx))
	f.store(1, 100, 101)
	c := f.consumer(client.ConsumerConfig{PrefetchBytes: 1, MaxPollRecords: 1})
	if got := numbersOf(f.read(c, 20)); !slices.Contains(got, 100) {
		f.Errorf("read only %v", got)
	}
}

// A damaged batch must be reported and read again, and never be skipped or delivered.
func damagedBatchIsReported(f *fixture) {
	f.create(1)
	f.store(0, 12345, 12348)
	f.setRule(func(p *frame) bool {
		if at := bytes.LastIndex(p.bytes, []byte("12346")); at >= 0 {
			p.bytes[at] ^= 1
			f.heal()
		}
		return true
	})
	c := f.consumer(client.ConsumerConfig{})
	_, err := c.Poll(f.ctx)
	f.wantErr(err, client.ErrCorrupt)
	f.wantNext(c, 12345, 12346, 12347)
}

// Resuming a partition that is not paused, or pausing one twice, must not move its position.
func needlessResumeChangesNothing(f *fixture) {
	f.create(1)
	f.store(0, 0, 4)
	c, at := f.consumer(client.ConsumerConfig{MaxPollRecords: 1}), f.partition(0)
	f.wantNext(c, 0)
	f.check(c.Resume(at))
	f.wantNext(c, 1)
	f.check(errors.Join(c.Seek(f.ctx, at, client.AtOffset(3)), c.Pause(at, at), c.Pause(at), c.Resume(at)))
	f.wantNext(c, 3)
}

// Seeking and pausing one partition in the middle of a response must not skip or repeat records of another.
func seekSparesOtherPartitions(f *fixture) {
	f.create(3)
	for partition := range int32(3) {
		f.store(partition, 0, 60)
	}
	c, random := f.consumer(client.ConsumerConfig{MaxPollRecords: 7, ReuseRecords: true}), rand.New(rand.NewPCG(3, 4))
	var next [3]int
	for range 60 {
		for _, r := range f.read(c, 1) {
			if string(r.Value) != strconv.Itoa(next[r.Partition]) {
				f.Fatalf("partition %d: read %s, want %d", r.Partition, r.Value, next[r.Partition])
			}
			next[r.Partition]++
		}
		moved := random.Int32N(3)
		next[moved] = random.IntN(60)
		f.check(errors.Join(c.Resume(c.Paused()...), c.Seek(f.ctx, f.partition(moved), client.AtOffset(int64(next[moved])))))
		if random.IntN(2) == 0 {
			f.check(c.Pause(f.partition((moved + 1) % 3)))
		}
	}
}

// A Seek that fails must leave the position where it was, and its late response must not move it.
func failedSeekKeepsPosition(f *fixture) {
	f.create(1)
	f.store(0, 0, 3)
	c := f.consumer(client.ConsumerConfig{MaxPollRecords: 1})
	f.wantNext(c, 0)
	_, release := f.holdResponses(wire.KindListOffsets)
	f.wantErr(c.Seek(f.within(50*time.Millisecond), f.partition(0), client.Latest()), context.DeadlineExceeded)
	release()
	f.wantNext(c, 1, 2)
}

// A failed check of the position after a reconnect must be retried, and must neither reset nor repeat anything.
func failedCheckKeepsPosition(f *fixture) {
	f.create(1)
	f.store(0, 0, 3)
	c := f.consumer(client.ConsumerConfig{MaxPollRecords: 1})
	f.wantNext(c, 0, 1, 2)
	rejected := f.rejectRequests(wire.KindEpochEnd, wire.CodeNotLeader)
	f.cutAll()
	f.await("retries", func() bool { return len(f.pollBriefly(c)) == 0 && rejected.Load() > 2 })
	f.heal()
	f.store(0, 3, 4)
	f.wantNext(c, 3)
}

// A committed offset that retention has passed must be reported once, and reading must go on at the oldest record.
func expiredOffsetContinuesAtStart(f *fixture) {
	f.create(1)
	f.check(f.member(client.ConsumerConfig{Start: client.Latest()}).Close(f.ctx))
	f.store(0, 0, 10)
	f.trim(6)
	c := f.member(client.ConsumerConfig{Start: client.Latest()})
	_, err := c.Poll(f.ctx)
	f.wantErr(err, client.ErrOffsetOutOfRange)
	f.wantNext(c, 6, 7, 8, 9)
}

// A consumer that is to start at the oldest record must find it when retention has run before its first Poll.
func earliestFollowsRetention(f *fixture) {
	f.create(1)
	f.store(0, 0, 10)
	c := f.consumer(client.ConsumerConfig{})
	f.trim(6)
	_, err := c.Poll(f.ctx)
	f.wantErr(err, client.ErrOffsetOutOfRange)
	f.wantNext(c, 6, 7, 8, 9)
}

// Named partitions must be read alone, and must override the start of a topic that is also read in full.
func namedPartitionsAreExact(f *fixture) {
	f.create(2)
	f.store(0, 0, 2)
	f.store(1, 2, 4)
	starts := map[client.TopicPartition]client.Position{f.partition(1): client.AtOffset(1)}
	only := f.consumer(client.ConsumerConfig{Partitions: starts})
	f.wantNext(only, 3)
	if got := only.Assignment(); len(got) != 1 {
		f.Errorf("reads %v", got)
	}
	both := f.consumer(client.ConsumerConfig{Topics: []string{f.name}, Partitions: starts})
	if got := slices.Sorted(slices.Values(numbersOf(f.read(both, 3)))); !slices.Equal(got, []int{0, 1, 3}) {
		f.Errorf("read %v", got)
	}
}

// Batches that a Kafka client has compressed must be readable from their middle.
func foreignBatchesAreRead(f *fixture) {
	f.create(1)
	c := f.consumer(client.ConsumerConfig{})
	for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		foreign, err := kgo.NewClient(kgo.SeedBrokers(f.cluster.KafkaAddrs()...), kgo.ProducerBatchCompression(codec))
		f.check(err)
		f.Cleanup(foreign.Close)
		var records []*kgo.Record
		for n := 3 * i; n < 3*i+3; n++ {
			records = append(records, &kgo.Record{Topic: f.name, Key: make([]byte, 40_000), Value: f.numbered(n).Value})
		}
		f.check(foreign.ProduceSync(f.ctx, records...).FirstErr())
		f.check(c.Seek(f.ctx, f.partition(0), client.AtOffset(int64(3*i+1))))
		f.wantNext(c, 3*i+1, 3*i+2)
	}
}
