package clienttest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// compacted is a topic of randomly compacted partitions. Partition 0 starts with a large record
// and a long run of removed offsets; partition 1 ends with removed records.
type compacted struct {
	*testing.T
	broker    *ringlogtest.Broker
	admin     *kadm.Client
	random    *rand.Rand
	survivors [compactedPartitions][]*kgo.Record
	ends      [compactedPartitions]int64
}

const (
	compactedTopic      = "compacted"
	compactedPartitions = 6
)

func (c *compacted) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *compacted) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.broker.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	c.must(err)
	c.Cleanup(client.Close)
	return client
}

// write produces one record for each key; a size of 0 makes tombstones.
func (c *compacted) write(producer *kgo.Client, partition, size int, keys ...string) {
	var records []*kgo.Record
	for _, key := range keys {
		r := &kgo.Record{Topic: compactedTopic, Partition: int32(partition), Key: []byte(key)}
		c.survivors[partition] = slices.DeleteFunc(c.survivors[partition], func(old *kgo.Record) bool { return string(old.Key) == key })
		if size > 0 {
			r.Value = fmt.Appendf(nil, "%d-%d-%s", partition, c.ends[partition], strings.Repeat("x", size))
			c.survivors[partition] = append(c.survivors[partition], r)
		}
		c.ends[partition]++
		records = append(records, r)
	}
	c.must(producer.ProduceSync(c.Context(), records...).FirstErr())
}

func newCompacted(t *testing.T) *compacted {
	seed := testenv.Seed()
	t.Log("seed", seed)
	c := &compacted{T: t, random: rand.New(rand.NewPCG(seed, 0)), broker: ringlogtest.Start(t, ringlogtest.Options{Flags: strings.Fields(
		"--set log.cleaner.backoff.ms=20 --set log.retention.check.interval.ms=50 --set log.roll.ms=500 --set log.segment.bytes=1048576 " +
			"--set log.cleanup.policy=compact --set log.cleaner.min.cleanable.ratio=0 --set log.cleaner.delete.retention.ms=0 " +
			"--set group.initial.rebalance.delay.ms=0 --set shards=2 --set ringlog.shard.placement=even")})}
	plain, gzip := kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchCompression(kgo.GzipCompression())
	producers := []*kgo.Client{c.connect(plain, kgo.DisableIdempotentWrite()), c.connect(gzip, kgo.DisableIdempotentWrite()), c.connect(plain), c.connect(gzip)}
	c.admin = kadm.NewClient(producers[0])
	_, err := c.admin.CreateTopic(t.Context(), compactedPartitions, 1, nil, compactedTopic)
	c.must(err)
	removed, writes := 200_000, 200
	if *installed == "" {
		removed, writes = testenv.Volume(60_000, removed), testenv.Volume(80, writes) // the run still exceeds a segment
	}
	c.write(producers[0], 0, 600_000, "first")
	c.write(producers[0], 0, 1, slices.Repeat([]string{"second"}, removed)...)
	c.write(producers[0], 0, 600_000, "second")
	for range writes {
		keys := make([]string, 1+c.random.IntN(3))
		for i := range keys {
			keys[i] = strconv.Itoa(c.random.IntN(1 << c.random.IntN(7)))
		}
		size := []int{0, 1, 1, 100, 100, 150_000}[c.random.IntN(6)]
		c.write(producers[c.random.IntN(len(producers))], c.random.IntN(compactedPartitions), size, keys...)
	}
	c.write(producers[2], 1, 0, "deleted")
	c.awaitCompaction()
	return c
}

// fetch returns the records of one response, and the offset at which a client would continue.
func (c *compacted) fetch(partition int, offset int64, bytesMax int32) (records []*kgo.Record, next int64, emptyBatches int) {
	socket, err := net.Dial("tcp", c.broker.Address)
	c.must(err)
	defer socket.Close()
	response, err := ringlogtest.Exchange[*kmsg.FetchResponse](socket, &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: bytesMax, SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: compactedTopic, Partitions: []kmsg.FetchRequestTopicPartition{
			{Partition: int32(partition), CurrentLeaderEpoch: -1, FetchOffset: offset, PartitionMaxBytes: bytesMax}}}}})
	c.must(err)
	got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	c.must(got.Err)
	var batch kmsg.RecordBatch
	for rest := response.Topics[0].Partitions[0].RecordBatches; len(rest) > 0; rest = rest[12+batch.Length:] {
		if c.must(batch.ReadFrom(rest)); batch.NumRecords == 0 {
			emptyBatches++
		}
	}
	return got.Records, next, emptyBatches
}

func (c *compacted) awaitCompaction() {
	deadline, tick := time.Now().Add(patience), time.Tick(300*time.Millisecond)
	for partition := 0; partition < compactedPartitions; {
		extra := -len(c.survivors[partition])
		for offset := int64(0); offset < c.ends[partition] && extra <= 0; {
			if time.Now().After(deadline) {
				c.Fatalf("partition %d is not compacted to its %d survivors", partition, len(c.survivors[partition]))
			}
			records, next, _ := c.fetch(partition, offset, 1<<20)
			extra, offset = extra+len(records), next
		}
		if extra == 0 {
			partition++
		} else {
			<-tick
		}
	}
}

// from returns the surviving records at and after offset.
func (c *compacted) from(partition int, offset int64) []*kgo.Record {
	return slices.DeleteFunc(slices.Clone(c.survivors[partition]), func(r *kgo.Record) bool { return r.Offset < offset })
}

func TestFetchCarriesTheNextSurvivor(t *testing.T) {
	c := newCompacted(t)
	for partition, end := range c.ends {
		for offset := range end {
			if offset > 2 && offset < end-100 {
				continue
			}
			got, next, empty := c.fetch(partition, offset, 1<<c.random.IntN(22))
			want := c.from(partition, offset)
			same := slices.EqualFunc(got, want[:min(len(got), len(want))], func(a, b *kgo.Record) bool { return string(a.Value) == string(b.Value) })
			if !same || len(want) == 0 && next != end || len(want) > 0 && (len(got) == 0 || empty > 0) {
				t.Fatalf("partition %d at %d: %d of %d records, %d empty batches, next offset %d", partition, offset, len(got), len(want), empty, next)
			}
		}
	}
}

func TestEveryClientReadsCompactedLogs(t *testing.T) {
	if *installed == "" {
		t.Skip(noClients)
	}
	c := newCompacted(t)
	for _, reader := range append(clients, client{name: "kafka-python-2.0", run: []string{"python-2.0/bin/python", "python/kafka_python.py"}}) {
		var starts kadm.Offsets
		var want []string
		for partition, end := range c.ends {
			start := c.random.Int64N(end/2) * int64(min(partition, 1))
			starts.AddOffset(compactedTopic, int32(partition), start, -1)
			for _, r := range c.from(partition, start) {
				want = append(want, fmt.Sprintf("%s\t%s\t", r.Key, r.Value))
			}
		}
		committed, err := c.admin.CommitOffsets(t.Context(), reader.name, starts)
		c.must(errors.Join(err, committed.Error()))
		t.Run(reader.name, func(t *testing.T) {
			read := succeed(t, reader.run, "read", c.broker.Address, compactedTopic, reader.name, strconv.Itoa(len(want)))
			got := strings.Split(strings.TrimSuffix(read, "\n"), "\n")
			slices.Sort(got)
			if slices.Sort(want); !slices.Equal(got, want) {
				t.Error(firstDifference(got, want))
			}
		})
	}
}
