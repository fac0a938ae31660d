package main

import (
	"slices"
	"strings"

	"ringlog/test/kit/volume"
)

// section is the rows that answer one question of BENCHMARKS.md. Its text is in page.md.tmpl.
type section struct {
	name string
	// heading is that of its part of the page.
	heading string
	columns []column
	rows    []definition
}

// definition is a published row: a built-in workload with overrides, on some systems. Lists are separated by spaces.
type definition struct {
	name, workload, set, systems string
	// volume is zero for the machine's disk.
	volume volume.Speed
	method method
	// rounds replaces the number of runs in the short profile.
	rounds int
	// title and shows are the row's label and metrics in its section's table, whatever the results are.
	title string
	shows []string
}

// method is how one run of a row is made.
type method int

const (
	// plainRun is a run of ringlog perf run.
	plainRun method = iota
	javaProducer
	coldRead
	// replay times a second reader after a cold read, on servers with their default memory.
	replay
	leaderKill
	leaderFreeze
	// withPauseProbe is a plain run during which the machine's pauses are counted.
	withPauseProbe
	// withNeighbor is a plain run during which a bulk producer saturates the disk.
	withNeighbor
	// longRun is a plain run that is made only once, and whose length only the smoke profile changes.
	longRun
	// shapedLinks leaves the whole row to ringlog perf nic, which starts its own brokers.
	shapedLinks
	// embeddedStore leaves the whole row to tools/storebench.
	embeddedStore
	// compaction times the compaction of another topic during the workload. No profile changes its time limit.
	compaction
	// redisBenchmark sends XADD commands with redis-benchmark.
	redisBenchmark
	// workQueue times workers that drain a backlog of jobs.
	workQueue
	// subscribers times the delivery of one publisher's messages to every subscriber.
	subscribers
)

const (
	// Without retention nothing is recycled, as in the first week of a topic with default settings.
	publishedDefaults = "warm_up=1s duration=4s retention_bytes=0 topic_config=[]"
	// Each producer buffers 10,000 records, as franz-go does by default.
	stock        = "producers=8 keys=1000000 linger=5ms depth=625 "
	javaDefaults = "batch_bytes=16384 linger=5ms "
	// The warm-up lets the dirty pages reach their cap.
	saturating  = "warm_up=3s duration=6s "
	threeCopies = `replicas=3 topic_config=["min.insync.replicas=2"] `
	// At 30 MB/s on 12 partitions, each one rolls and deletes a segment every 13 s.
	rolling = `rate=30000 retention_bytes=1073741824 topic_config=["segment.bytes=33554432"] `
	// The consumer reads two million records again and again.
	oneConsumer   = "protocol=kafka consumers=1 record_bytes=100 prefill_bytes=200000000 "
	smallRecords  = "record_bytes=100 "
	streamEntries = "record_bytes=100 batch_bytes=100 partitions=1 warm_up=500ms duration=3s "
	singleJobs    = "record_bytes=100 batch_bytes=200 partitions=4 duration=2s "
	batchedJobs   = "record_bytes=100 batch_bytes=16384 partitions=4 duration=2s "
	liveMessages  = "record_bytes=100 partitions=1 producers=1 depth=256 warm_up=500ms duration=3s "

	defaults          = "ringlog kafka"
	pinnedDefaults    = "ringlog-pinned kafka-pinned"
	shardCounts       = "ringlog-1shard ringlog-4shards ringlog-8shards"
	bothGuarantees    = "ringlog kafka-fsync ringlog-written kafka"
	withoutKafkaFsync = "ringlog ringlog-written kafka"
	bothBackends      = "ringlog ringlog-portable"
	queueServers      = "ringlog kafka jetstream"
	fanOutServers     = "ringlog-lines jetstream"
	bothRedisServers  = "ringlog-redis redis-fsync"
)

// What each kind of row shows. tables.go adds the metrics in which Ringlog loses.
var (
	latency          = []string{"p50", "p99"}
	latencyAndCPU    = []string{"p50", "p99", "CPU s/GB"}
	longLatency      = []string{"p50", "p99", "p99.9", "max", "CPU s/GB"}
	endToEnd         = []string{"end-to-end p50", "end-to-end p99"}
	bothProducers    = []string{"p50", "p99", "neighbor MB/s"}
	byteRate         = []string{"MB/s", "CPU s/GB"}
	recordRate       = []string{"k records/s", "CPU s/GB"}
	deliveryRate     = []string{"k records/s", deliveryCostMetric}
	appendRate       = []string{"k records/s"}
	latencyAndWrites = []string{"p50", "p99", "device writes/s"}
	rateAndWrites    = []string{"k records/s", "device writes/s"}
	outage           = []string{"seconds"}
	timeAndLatency   = []string{"seconds", "p50", "p99"}
)

var fastVolume, limitedVolume = volume.Fast, volume.Limited

var sections = []section{
	{"core", "One core against one core", betweenPinnedDefaults, []definition{
		{name: "core-64k", title: "64 KiB batches", shows: recordRate, workload: "bulk", set: smallRecords, systems: pinnedDefaults},
		{name: "core-16k", title: "16 KiB, 120 partitions", shows: recordRate, workload: "partitions", set: smallRecords, systems: pinnedDefaults},
		{name: "core-lz4", title: "The same with lz4", shows: recordRate, workload: "partitions", set: smallRecords + "compression=lz4", systems: pinnedDefaults},
		{name: "core-4k", title: "4 KiB, 120 partitions", shows: recordRate, workload: "partitions", set: smallRecords + "batch_bytes=4096", systems: pinnedDefaults},
		{name: "core-single", title: "Single records", shows: recordRate, workload: "connections", set: smallRecords + "batch_bytes=200 depth=5", systems: pinnedDefaults},
	}},
	{"cost", "CPU at a steady load", betweenDefaults, []definition{
		{name: "cost-million", title: "A million of 100 B", shows: latencyAndCPU, workload: "million", set: smallRecords, systems: defaults},
		{name: "cost-franz", title: "franz-go, 500,000 of 100 B", shows: latencyAndCPU, workload: "client", set: smallRecords + "rate=500000", systems: defaults},
		{name: "cost-100mb", title: "16 KiB batches, 100 MB/s", shows: latencyAndCPU, workload: "latency", set: "rate=100000", systems: defaults},
		{name: "cost-1k", title: "1,000 single records", shows: latencyAndCPU, workload: "ping", set: "rate=1000 producers=8 depth=5", systems: defaults},
		{name: "cost-10k", title: "10,000 single records", shows: latencyAndCPU, workload: "connections", set: "rate=10000", systems: defaults},
		{name: "cost-keyed", title: "Keyed, 20,000", shows: latencyAndCPU, workload: "keyed", set: "rate=20000", systems: defaults},
		{name: "cost-fanout", title: "Fan-out, 20,000", shows: latencyAndCPU, workload: "fanout", set: "rate=20000", systems: defaults},
		{name: "cost-lz4", title: "lz4, 20,000", shows: latencyAndCPU, workload: "orders", set: "rate=20000", systems: defaults},
	}},
	{"shards", "More shards on one disk", againstOneShard, []definition{
		{name: "shards-keyed", title: "Keyed, 20 MB/s", shows: latencyAndWrites, workload: "keyed", set: "rate=20000 partitions=48", systems: shardCounts, volume: limitedVolume},
		{name: "shards-single", title: "200 connections", shows: rateAndWrites, workload: "connections", systems: shardCounts, volume: limitedVolume},
		{name: "shards-disk", title: "Keyed, on the machine's disk", shows: latencyAndWrites, workload: "keyed", set: "rate=20000 partitions=48", systems: shardCounts},
	}},
	{"clients", "Client libraries", againstFranz, []definition{
		{name: "client-produce", title: "Producer", shows: recordRate, workload: "client", set: "record_bytes=100 duration=3s", systems: "ringlog-native ringlog kafka-fsync kafka"},
		{name: "client-consume", title: "Consumer", shows: recordRate, workload: "read", set: oneConsumer + "warm_up=500ms duration=2s", systems: "ringlog-native ringlog kafka"},
	}},
	{"million", "A million records a second", againstKafka, []definition{
		{name: "million-100", title: "`raw`, offered a million", shows: latencyAndCPU, workload: "million", set: "record_bytes=100 duration=6s", systems: bothGuarantees + " ringlog-one-core", method: withPauseProbe, rounds: 5},
		{name: "million-franz", title: "franz-go", shows: recordRate, workload: "client", set: "record_bytes=100 batch_bytes=1000000 depth=1", systems: bothGuarantees},
		{name: "million-java", title: "Java", shows: recordRate, workload: "client", set: javaDefaults + "record_bytes=100", systems: bothGuarantees, method: javaProducer},
		{name: "million-1000", title: "`raw`, 1,000 bytes", shows: byteRate, workload: "million", set: "rate=0", systems: bothGuarantees + " device"},
	}},
	{"tls", "TLS and compression", withTLSDefaults, []definition{
		{name: "tls-zstd", title: "TLS, zstd, a consumer", shows: byteRate, workload: "bulk", set: "compression=zstd groups=1", systems: "ringlog-tls-durable kafka-tls"},
	}},
	{"latency", "Latency", againstKafka, []definition{
		{name: "latency-rf1", title: "One broker", shows: latency, workload: "latency", set: "duration=3s rate=0 rates=[30000,5000,100000]", systems: bothGuarantees, volume: fastVolume},
		{name: "latency-rf3", title: "RF 3", shows: latency, workload: "replicated-latency", set: threeCopies + "duration=3s rate=0 rates=[15000,5000,2000]", systems: bothGuarantees, volume: fastVolume},
		{name: "tailing", title: "Tailing", shows: endToEnd, workload: "keyed", set: "partitions=120 rate=10000 groups=1 consumers=4", systems: withoutKafkaFsync, volume: fastVolume},
		{name: "ping", title: "Single records", shows: latency, workload: "ping", set: "duration=3s", systems: bothGuarantees + " device"},
		{name: "volume-ping", workload: "ping", set: "duration=3s batch_bytes=16384", systems: "device", volume: fastVolume},
	}},
	{"long", "Ten minutes with retention", singleRuns, []definition{
		{name: "latency-long", title: "30 MB/s", shows: longLatency, workload: "latency", set: rolling + "duration=10m", systems: defaults, volume: fastVolume, method: longRun},
	}},
	{"compaction", "Compaction", betweenDefaults, []definition{
		{name: "compaction", title: "Compacting 1 GB", shows: timeAndLatency, workload: "ping", set: "rate=200 producers=32 depth=5 prefill_bytes=1000000000 duration=1m", systems: defaults, volume: fastVolume, method: compaction},
	}},
	{"volume", "A limited volume", againstKafka, []definition{
		{name: "neighbor", title: "Small producer", shows: bothProducers, workload: "ping", set: saturating + "rate=200 depth=5", systems: bothGuarantees, volume: limitedVolume, method: withNeighbor},
		{name: "stock-120", title: "Keyed", shows: byteRate, workload: "keyed", set: stock + saturating + "partitions=120 rate=0", systems: bothGuarantees, volume: limitedVolume},
		{name: "offered-120", title: "Keyed, 70 MB/s", shows: latency, workload: "keyed", set: stock + saturating + "partitions=120 rate=70000", systems: withoutKafkaFsync, volume: limitedVolume},
		{name: "java-1", title: "Java, 1 partition", shows: byteRate, workload: "client", set: javaDefaults + "partitions=1", systems: bothGuarantees, volume: limitedVolume, method: javaProducer},
		{name: "pipelined-12", title: "Pipelined", shows: byteRate, workload: "partitions", set: saturating + "partitions=12", systems: withoutKafkaFsync, volume: limitedVolume},
	}},
	{"niclab", "1 against 10 Gbps", nil, []definition{{name: "links", workload: "bulk", set: "duration=2s", systems: "ringlog", method: shapedLinks}}},
	{"catch-up", "Reading", betweenDefaults, []definition{
		{name: "catch-up-600", title: "Catching up", shows: byteRate, workload: "partitions", set: "partitions=600 prefill_bytes=1000000000", systems: defaults, volume: fastVolume, method: coldRead},
		{name: "replay", title: "Replay", shows: byteRate, workload: "bulk", set: "partitions=12 prefill_bytes=3000000000", systems: defaults, volume: fastVolume, method: replay},
		{name: "read", title: "Recent data", shows: byteRate, workload: "read", set: "duration=3s", systems: defaults},
	}},
	{"failover", "Failover", betweenDefaults, []definition{
		{name: "leader-frozen", title: "Silence (SIGSTOP)", shows: outage, workload: "ping", set: threeCopies, systems: defaults, volume: fastVolume, method: leaderFreeze},
		{name: "leader-killed", title: "Crash (SIGKILL)", shows: outage, workload: "ping", set: threeCopies, systems: defaults, volume: fastVolume, method: leaderKill},
	}},
	{"queue", "Work queues", againstQueues, []definition{
		{name: "queue-batched-1", title: "1 worker, batches", shows: recordRate, workload: "bulk", set: batchedJobs + "consumers=1 depth=64", systems: queueServers, method: workQueue},
		{name: "queue-batched-16", title: "16 workers, batches", shows: recordRate, workload: "bulk", set: batchedJobs + "consumers=16 depth=64", systems: queueServers, method: workQueue},
		{name: "queue-batched-200", title: "200 workers, batches", shows: recordRate, workload: "bulk", set: batchedJobs + "consumers=200 depth=8", systems: queueServers, method: workQueue},
		{name: "queue-single-1", title: "1 worker, single jobs", shows: recordRate, workload: "bulk", set: singleJobs + "consumers=1 depth=64", systems: queueServers, method: workQueue},
		{name: "queue-single-16", title: "16 workers, single jobs", shows: recordRate, workload: "bulk", set: singleJobs + "consumers=16 depth=64", systems: queueServers, method: workQueue},
		{name: "queue-single-200", title: "200 workers, single jobs", shows: recordRate, workload: "bulk", set: singleJobs + "consumers=200 depth=8", systems: queueServers, method: workQueue},
	}},
	{"jetstream", "NATS JetStream", againstJetStream, []definition{
		{name: "bulk-new", title: "64 KiB batches", shows: byteRate, workload: "bulk", set: "duration=3s", systems: "ringlog jetstream"},
	}},
	{"subscribers", "Fan-out to subscribers", betweenFanOuts, []definition{
		{name: "subscribers-1", title: "1 subscriber", shows: deliveryRate, workload: "bulk", set: liveMessages + "consumers=1", systems: fanOutServers, method: subscribers},
		{name: "subscribers-50", title: "50 subscribers", shows: deliveryRate, workload: "bulk", set: liveMessages + "consumers=50", systems: fanOutServers, method: subscribers},
		{name: "subscribers-1000", title: "1,000 subscribers", shows: deliveryRate, workload: "bulk", set: liveMessages + "consumers=1000", systems: fanOutServers, method: subscribers},
	}},
	{"redis", "Redis Streams", againstRedis, []definition{
		{name: "redis-pipelined", title: "One client, pipeline of 64", shows: recordRate, workload: "ping", set: streamEntries + "producers=1 depth=64", systems: bothRedisServers, volume: fastVolume, method: redisBenchmark},
		{name: "redis-clients", title: "50 clients", shows: recordRate, workload: "ping", set: streamEntries + "producers=50 depth=1", systems: bothRedisServers, volume: fastVolume, method: redisBenchmark},
	}},
	{"parts", "What io_uring contributes", againstPortable, []definition{
		{name: "parts-bulk", title: "64 KiB batches", shows: byteRate, workload: "bulk", set: "duration=3s", systems: bothBackends},
		{name: "parts-ping", title: "Single records", shows: latencyAndCPU, workload: "ping", set: "duration=3s", systems: bothBackends},
		{name: "parts-connections", title: "200 connections", shows: byteRate, workload: "connections", set: "duration=3s", systems: bothBackends},
		{name: "parts-steady", title: "Volume at 30 MB/s", shows: latencyAndCPU, workload: "latency", set: "duration=3s rate=30000", systems: bothBackends, volume: fastVolume},
	}},
	{"store", "The Go library", againstLibraries, []definition{
		{name: "store-disk", title: "Disk", shows: appendRate, workload: "ping", set: "warm_up=300ms duration=2s", systems: "ringlog", method: embeddedStore},
		{name: "store-volume", title: "Volume", shows: appendRate, workload: "ping", set: "warm_up=300ms duration=2s", systems: "ringlog", volume: fastVolume, method: embeddedStore},
	}},
}

func sectionNames() (names []string) {
	for _, s := range sections {
		names = append(names, s.name)
	}
	return names
}

func (s section) has(row string) bool {
	return slices.ContainsFunc(s.rows, func(d definition) bool { return d.name == row })
}

func definitions() (all []definition) {
	for _, s := range sections {
		all = append(all, s.rows...)
	}
	return all
}

func definitionOf(name string) (definition, bool) {
	for _, d := range definitions() {
		if d.name == name {
			return d, true
		}
	}
	return definition{}, false
}

func (d definition) overrides(p profile) []string {
	if d.name == "" {
		return nil
	}
	if d.method == longRun && p == full || d.method == compaction {
		p = short
	}
	return strings.Fields("name=" + d.name + " " + publishedDefaults + " " + d.set + pick(p, " warm_up=50ms duration=200ms", "", " warm_up=5s duration=20s"))
}

// volumeText is empty for the machine's disk.
func (d definition) volumeText() string {
	if d.volume == (volume.Speed{}) {
		return ""
	}
	return d.volume.String()
}

// runsNeeded is the fewest runs of a system that are published.
func (m method) runsNeeded() int {
	if m == longRun {
		return 1
	}
	return runsMin
}

// usesWorkload is true if a run is the row's workload as ringlog perf run would send it.
func (m method) usesWorkload() bool {
	return m == plainRun || m == withPauseProbe || m == withNeighbor || m == longRun
}

// delegated is true if another program measures the whole row.
func (m method) delegated() bool { return m == shapedLinks || m == embeddedStore }
