package main

// Kafka's clients disagree on the partition of a key: Java hashes it with murmur2, and librdkafka with CRC32 unless its
// setting "partitioner" says otherwise. produce places keys as Java does, and obeys that setting. A librdkafka file
// without it may belong to either kind of application, and a guess would split a key's records over two partitions.

import (
	"errors"
	"hash/crc32"
	"hash/fnv"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/keyhash"
)

// partitionerSetting has librdkafka's names; kcat also takes the second.
var partitionerSetting = clientSetting{names: []string{"partitioner", "topic.partitioner"}, unless: []string{"partition", "keep-partitions"},
	values: unchanged(slices.Collect(maps.Keys(partitioners))...)}

// partitioner returns the partition of a key, or false if any will do.
type partitioner func(key []byte, partitions int) (int, bool)

// partitioners are those of librdkafka. The one that is nil is the clients' own.
var partitioners = map[string]partitioner{
	"murmur2_random":    nil,
	"murmur2":           func(key []byte, n int) (int, bool) { return keyhash.Partition(key, n), true },
	"consistent":        func(key []byte, n int) (int, bool) { return crc32Partition(key, n), true },
	"consistent_random": func(key []byte, n int) (int, bool) { return crc32Partition(key, n), len(key) > 0 },
	"fnv1a":             func(key []byte, n int) (int, bool) { return fnv1aPartition(key, n), true },
	"fnv1a_random":      func(key []byte, n int) (int, bool) { return fnv1aPartition(key, n), key != nil },
	"random":            func([]byte, int) (int, bool) { return 0, false },
}

func crc32Partition(key []byte, partitions int) int {
	return int(crc32.ChecksumIEEE(key) % uint32(partitions))
}

// fnv1aPartition takes the magnitude of the hash as a signed number, as Sarama does.
func fnv1aPartition(key []byte, partitions int) int {
	hash := fnv.New32a()
	hash.Write(key)
	magnitude := hash.Sum32()
	if magnitude > math.MaxInt32 {
		magnitude = -magnitude
	}
	return int(magnitude % uint32(partitions))
}

// placement chooses the partitions of records where the client's own partitioner must not.
type placement struct {
	choose partitioner
	// undecided says that a librdkafka file names no partitioner.
	undecided  bool
	partitions int
	// spreadBytes moves the records that may go anywhere to the next partition after each batch.
	spreadBytes int64
}

func (app *application) placement(f produceFlags) placement {
	if f.partition >= 0 || f.keepPartitions {
		return placement{}
	}
	_, name := app.clientSetting(partitionerSetting.names) // applyClientSettings has checked it
	return placement{choose: partitioners[strings.ToLower(name)], undecided: name == "" && app.auth.Librdkafka, spreadBytes: rand.Int64N(1 << 60)}
}

func (p *placement) place(record *kgo.Record, batchBytes int32) error {
	if p.undecided && record.Key != nil && p.partitions > 1 {
		return &failure{exitUsage, errors.New("the client file is for librdkafka and names no partitioner, so the partition of a key is ambiguous"),
			"to place keys as kcat and other librdkafka clients do: -X partitioner=consistent_random\n" +
				"to place them as Java clients and ringlog do: -X partitioner=murmur2_random\nor add the setting to the file"}
	}
	if p.choose == nil {
		return nil
	}
	partition, fixed := p.choose(record.Key, p.partitions)
	if !fixed {
		p.spreadBytes += int64(batchBytesOf(record))
		partition = int(p.spreadBytes / int64(batchBytes) % int64(p.partitions))
	}
	record.Partition = int32(partition)
	return nil
}
