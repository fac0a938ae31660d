package main

import (
	"slices"
	"strings"
	"time"

	"ringlog/internal/drill/loopdev"
)

// section is a part of BENCHMARKS.md, and of the page of details under the same title.
type section struct {
	name, title, text string
	rows              []definition
}

// definition is a published row: a built-in workload with overrides, a task, or a task with a workload and systems.
// Lists are separated by spaces.
type definition struct {
	name     string
	workload string // default: name
	// set applies in every profile, short and full only in theirs.
	set, short, full string
	// systems omits baseline if there is none. The short profile omits fullSystems.
	systems, fullSystems string
	congestion           string // default: reno
	rounds               int    // in the short profile; default: 3
	ratio                string // a metric whose ratios between the systems are published
	task                 *task
	fullOnly             bool
	volume               loopdev.Spec // without its size; default: the machine's disk
	method
}

// method is how a row with systems differs from plain runs of its workload.
type method struct {
	// java sends with Kafka's ProducerPerformance instead of the workload's driver.
	java bool
	// stockClient warms Kafka with the row's workload, as java does.
	stockClient bool
	// maxP99, if set, makes each run a search for the highest rate within that latency.
	maxP99 time.Duration
	// usage adds the brokers' CPU and page faults to the page.
	usage bool
}

const (
	// Without retention nothing is recycled, as in the first week of a topic with default settings.
	newBlocks = "retention_bytes=0 topic_config=[]"
	// Recycling is steady after about 2.5 GB, which the warm-up must write.
	recycledBlocks = `retention_bytes=1073741824 topic_config=["segment.bytes=134217728"]`
	committers     = "partitions=96 producers=256"
	brief          = "warm_up=1s duration=10s"
	stockBrief     = "warm_up=2s duration=10s"
	// At 1,300 MB/s a longer run would need too much disk space.
	newBlocksFull = "warm_up=2s duration=15s"
	// Each producer buffers 10,000 records, as franz-go does by default.
	stock = "producers=8 keys=1000000 linger=5ms depth=625"
	// The defaults of the Java producer, and of its topic.
	javaDefaults = "batch_bytes=16384 linger=5ms " + newBlocks
	javaSystems  = "ringlog ringlog-written kafka ringlog-tls-durable ringlog-tls kafka-tls"
)

var (
	ext4Volume  = loopdev.Spec{FileSystem: "ext4", BytesPerSecond: volumeBytesPerSecond, OperationsPerSecond: 3000}
	xfsVolume   = loopdev.Spec{FileSystem: "xfs", BytesPerSecond: volumeBytesPerSecond, OperationsPerSecond: 3000}
	bytesVolume = loopdev.Spec{FileSystem: "ext4", BytesPerSecond: volumeBytesPerSecond}
)

// volumeRows returns one variant of the rows on a limited volume. The saturated stock rows also run moreSystems.
func volumeRows(suffix string, volume loopdev.Spec, set, moreSystems string) []definition {
	const both = "ringlog ringlog-written baseline kafka "
	rows := []definition{
		{name: "stock-12", workload: "keyed", set: stock + " partitions=12 rate=0", systems: both + moreSystems, ratio: "MB/s"},
		{name: "stock-120", workload: "keyed", set: stock + " partitions=120 rate=0", systems: both + moreSystems, ratio: "MB/s"},
		{name: "offered-120", workload: "keyed", set: stock + " partitions=120 rate=70000", systems: both},
		{name: "pipelined-12", workload: "partitions", set: "partitions=12", systems: "ringlog baseline", fullSystems: "kafka"},
		{name: "pipelined-120", workload: "partitions", systems: "ringlog baseline", fullSystems: "kafka"},
		{name: "relaxed-12", workload: "latency", systems: "ringlog-written kafka"},
	}
	for i := range rows {
		d := &rows[i]
		d.name, d.volume = d.name+suffix, volume
		d.set += " warm_up=2s " + newBlocks + " " + set
	}
	return rows
}

// highestRateRow searches with the workload of the row latency.
func highestRateRow(recordBytes string) definition {
	return definition{name: "highest-" + recordBytes, workload: "latency", set: newBlocks + " rate=0 record_bytes=" + recordBytes, short: "warm_up=500ms duration=3s", full: "warm_up=1s duration=10s",
		systems: "ringlog kafka", fullSystems: "kafka-fsync", ratio: "MB/s", method: method{maxP99: 10 * time.Millisecond}}
}

// detailSections appear only on the page of details, to which their links are relative.
var detailSections = []string{"control-plane"}

var sections = []section{
	{"stock", "Stock clients", "`java-1` and `java-12` are Kafka's `ProducerPerformance` with its defaults and 1,000-byte records, on 1 and 12 partitions. Its JVM is warm, and its latency is mostly the wait in its full buffer.\n" +
		"`tailing` is 20 keyed franz-go producers and a group of four consumers on 120 partitions.\n" +
		"Kafka, `ringlog-written` and `ringlog-tls` acknowledge without fsync; the others fsync first.", []definition{
		{name: "java-1", workload: "client", set: javaDefaults + " partitions=1", short: stockBrief, full: newBlocksFull, systems: javaSystems, ratio: "MB/s", method: method{java: true, usage: true}},
		{name: "java-12", workload: "client", set: javaDefaults + " partitions=12", short: stockBrief, full: newBlocksFull, systems: javaSystems, ratio: "MB/s", method: method{java: true, usage: true}},
		{name: "tailing", workload: "keyed", set: newBlocks + " partitions=120 rate=10000 groups=1 consumers=4", short: stockBrief,
			systems: "ringlog-2shards kafka ringlog-2shards-tls-durable kafka-tls", ratio: "broker CPU seconds per delivered GB", method: method{stockClient: true, usage: true}},
	}},
	{"steady", "Latency at a steady rate", "In `latency`, eight connections send 16 KiB batches to 12 partitions. Latency includes the generator's lateness. `ringlog` and `bare`, a minimal server, fsync before acknowledging.\n" +
		"The three brokers at RF 3 share one disk. The fresh broker is offered a million records a second on tmpfs, where fsync costs nothing.\n\n" +
		"![Produce latency percentiles at 100 MB/s](" + plotDirectory + "/" + latencyPlot + ")", []definition{
		{name: "latency", set: newBlocks, short: brief, systems: "ringlog ringlog-written kafka bare", ratio: "p50 ms", method: method{usage: true}},
		{name: "latency-durable", workload: "latency", set: newBlocks, short: brief, systems: "ringlog bare", congestion: "bbr", fullOnly: true},
		{name: "replicated-latency", set: "retention_bytes=0", short: brief, systems: "ringlog", fullOnly: true},
		{name: "replication-cost", task: &task{run: replicationLatency}},
		{name: "fresh", task: inMemory(freshBroker)},
	}},
	{"highest-rate", "Highest rate at a p99 of 10 ms", "The workload of `latency`, with records of 100 and 1,000 bytes. Each result is the best run of a [search](docs/internals/benchmarks.md#rate-search) that ends within 12 %.\n" +
		"`ringlog` fsyncs before acknowledging, and `kafka` does not.", []definition{highestRateRow("100"), highestRateRow("1000")}},
	{"data-path", "Data path", "Kafka and `ringlog-written` acknowledge without fsync; the others fsync first. `ringlog-fresh` is started for each run, `ringlog-portable` lacks io_uring, and `bare` is a minimal server.\n" +
		"Kafka has its default settings, except for prompt retention checks, deletion and first rebalances.\n\n" +
		"The [workloads](docs/internals/measurements.md#data-path) use 1,000-byte records and acks=all. `bulk-new` writes new disk blocks, and `bulk` recycled ones. `read` rereads recent data,\n" +
		"`fanout` has four groups, `connections` has 200 producers, and `ping` sends one request at a time.\n\n" +
		"![Throughput (median and range)](" + plotDirectory + "/" + throughputPlot + ")", []definition{
		{name: "bulk-new", workload: "bulk", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog ringlog-portable ringlog-written baseline kafka bare-new"},
		{name: "bulk", set: recycledBlocks, short: "warm_up=5s duration=10s", systems: "ringlog bare", fullSystems: "baseline kafka"},
		{name: "million", set: recycledBlocks, short: "warm_up=5s duration=10s", full: "warm_up=15s", systems: "ringlog", fullSystems: "bare", fullOnly: true},
		{name: "read", short: brief, systems: "ringlog ringlog-fresh kafka", fullSystems: "baseline", ratio: "MB per broker CPU second"},
		{name: "read-bbr", workload: "read", short: brief, systems: "ringlog baseline", fullSystems: "kafka", congestion: "bbr", fullOnly: true},
		{name: "fanout", workload: "tail", set: "partitions=1 producers=1 depth=16 batch_bytes=65536 groups=4 rate=200000", short: brief, systems: "ringlog baseline kafka", ratio: "broker CPU seconds per delivered GB"},
		{name: "connections", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog kafka"},
		{name: "ping", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog ringlog-portable ringlog-written kafka", fullSystems: "bare"},
		{name: "million-tmpfs", task: inMemory(millionInMemory)},
		{name: "engine-shards", task: &task{run: engineShards}, fullOnly: true},
	}},
	{"volume", "Limited volume", "A [loop device in memory](docs/internals/benchmarks.md#limited-volumes) with ext4, limited to 125 MB/s and 3,000 writes a second like a cloud's default disk.\n" +
		"Batches are at most 16 KiB, and a row's number is its partitions. `stock` is eight keyed franz-go producers at full speed, and `offered` the same at 70 MB/s.\n" +
		"`pipelined` is 16 connections with five batches in flight, and `relaxed` is offered 100 MB/s. Only `ringlog` and `kafka-fsync` fsync before acknowledging.", volumeRows("", ext4Volume, "duration=60s", "kafka-fsync")},
	{"volume-xfs", "Limited volume with XFS", "The same limits and workloads.", volumeRows("-xfs", xfsVolume, "duration=20s", "")},
	{"volume-bytes", "Limited volume without an operation limit", "ext4 at 125 MB/s. The limit on operations counts requests before they merge, which is stricter than a cloud volume.", volumeRows("-bytes", bytesVolume, "duration=20s", "")},
	{"volume-rf3", "Limited volumes at RF 3", "Three brokers with an ext4 volume each. They share the machine's cores, which can limit them before the volumes do. Device figures are the sum of the three.", volumeRows("-rf3", ext4Volume, "duration=15s replicas=3", "")},
	{"volume-backlog", "Backlog on a limited volume", "One consumer drains 2 GiB while the stock producers send 60 MB/s. Ringlog has 512 MiB of memory, and Kafka has 512 MiB of page cache in addition to its heap.\n" +
		"Reads have their own limit of 125 MB/s and 3,000 a second, whereas a cloud volume shares one limit with writes.", []definition{
		{name: "drain-12", workload: "backlog", set: stock + " warm_up=2s duration=40s rate=60000 consumers=1 backlog_bytes=2147483648", systems: "ringlog-512m kafka", volume: ext4Volume},
	}},
	{"volume-retention", "Retention on a limited volume", "The stock producers send 90 MB/s to a topic that retains 1 GiB in segments of 64 MiB, with a tailing consumer.", []definition{
		{name: "retention-12", workload: "retention", set: stock + " partitions=12 duration=10m rate=90000", systems: "ringlog", fullSystems: "kafka", rounds: 1, volume: ext4Volume},
	}},
	{"machine-disk", "The machine's disk", "New blocks, without a limit. `partitions` sends 16 KiB batches to 120 partitions. `bulk-bare` is the workload of `bulk-new`, against the minimal server.", []definition{
		{name: "partitions", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog ringlog-written kafka", ratio: "MB/s"},
		{name: "bulk-bare", workload: "bulk", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog baseline bare-new", ratio: "MB/s"},
	}},
	{"shards", "Shard scaling", "With fewer cores than shards, a [sweep](docs/benchmarking.md#sweep-shard-counts) shows what shards cost, but not their speed-up.\nA [serial stage](docs/internals/measurements.md#shard-scaling) with 3.1 % of the CPU time saturates at 32 cores.\n" +
		"`connections-shards` has 200 producers, and `ping-shards` sends one request at a time to a topic without fsync.", []definition{
		{name: "connections-shards", workload: "connections", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog ringlog-2shards", ratio: "MB/s"},
		{name: "ping-shards", workload: "ping", set: newBlocks, short: brief, full: newBlocksFull, systems: "ringlog-written ringlog-2shards-written", ratio: "p50 ms"},
		{name: "scale", task: shardSweep(1)},
	}},
	{"shards-fanout", "Shards with followers and consumers", "The same sweep with three brokers, and the cost of shards to consumers at the log end.", []definition{
		{name: "scale-replicated", task: shardSweep(3)},
		{name: "tailing-calls", task: &task{needs("perf kcat"), tailingCalls}},
	}},
	{"tail-latency", "Latency under faults and load", "Durable 1,000-byte records with acks=all.", []definition{
		{name: "slow-nodes", task: goBenchmarks(slowNodes), rounds: 2},
		{name: "system-calls", task: &task{needs("perf"), systemCalls}},
		{name: "cold-scan", task: &task{run: coldScan}},
		{name: "deletion", task: &task{run: afterDeletion}, rounds: 2},
	}},
	{"peers", "Other workloads and systems", "`ringlog`, `ringlog-512m` and `*-fsync` fsync before acknowledging. `bulk-others` is the workload of `bulk-new`, measured at another time.\nJetStream acknowledges each record, through its Go client and without its batch APIs; the others get pre-encoded batches.", []definition{
		{name: "bulk-others", workload: "bulk", set: newBlocks, short: brief, full: newBlocksFull, systems: "kafka-fsync jetstream ringlog-512m ringlog-tls", fullSystems: "jetstream-fsync kafka-tls"},
	}},
	{"cluster", "Cluster", "Three brokers on one machine and disk. Kafka does not fsync.", []definition{
		{name: "replicated", short: brief + " retention_bytes=0", systems: "ringlog kafka"},
		{name: "failover", task: goBenchmarks(failover)},
	}},
	{"many-partitions", "Many partitions", "Three brokers at RF 3. A figure without a range is from one run. CPU seconds and memory are the mean of the brokers. [Benchmark methods](docs/internals/benchmarks.md#many-partitions) describes the steps.", []definition{
		{name: "many-partitions", task: &task{buildTool("scalebench"), manyPartitions}, rounds: 2},
	}},
	{"control-plane", "Control plane", "One run of a [simulation](benchmarks.md#control-plane). Only the CPU times depend on the machine.", []definition{
		{name: "control-plane", task: &task{simulation.build, controlPlane}},
	}},
	{"readers", "Producers with concurrent readers", "Durable producer latency, alone and with readers.", []definition{
		{name: "readers", task: &task{run: readers}},
	}},
	{"engine", "Storage engine", "Group commit, crash recovery and compaction.", []definition{
		{name: "commit", task: &task{run: groupCommit}},
		{name: "recovery", task: &task{run: recovery}},
		{name: "compaction", task: &task{run: compaction}},
	}},
	{"disks", "Several disks", "Loop devices that are limited to 30 MB/s each, with one producer and acks=all.", []definition{
		{name: "two-disks", task: goBenchmarks(twoDisks, "-disk-time", "2s")},
	}},
	{"soak", "Sustained load", "The spreads are over the seconds of one run.", []definition{
		{name: "soak", task: &task{run: soak}, fullOnly: true},
	}},
	{"transactions", "Transactions", "One broker, franz-go, 1 KiB records.", []definition{
		{name: "transactions", task: goBenchmarks(transactions)},
	}},
	{"groups", "Consumer groups", "One broker. Only `kafka` acknowledges an offset without fsync.", []definition{
		{name: "groups", task: offsetCommits(1), workload: "ping", set: committers, short: brief, systems: "ringlog baseline kafka", fullSystems: "kafka-fsync"},
		{name: "groups-wide", task: offsetCommits(32), workload: "ping", set: committers, short: brief, systems: "ringlog baseline", fullSystems: "kafka"},
	}},
	{"security", "Security", "The ACL rows send one-record requests to a broker without network or disk. TLS throughput is `ringlog-tls` above, which does not fsync before acknowledging.", []definition{
		{name: "security", task: goBenchmarks(security)},
	}},
	{"tiering", "Tiered storage", "SeaweedFS shares the cores with the broker and the client, and keeps its data in memory. Records are 10 KB of repeated text.\nIn the control, the benchmark process uploads at the same rate while the broker serves a local topic.", []definition{
		{name: "tiering", task: tiering()},
	}},
	{"client", "Native client", "One broker, 100-byte records. Latency is from produce to consume, one record at a time, without linger.", []definition{
		{name: "native-client", task: goBenchmarks(nativeClient)},
		{name: "first-write", task: goBenchmarks(firstWrite)},
	}},
	{"frontends", "Frontends", "32 writers that each wait until their batch is durable, on one partition of one Ringlog broker.", []definition{
		{name: "frontends", task: goBenchmarks(frontends)},
	}},
	{"queues", "Queues", "Kafka's `ShareConsumerPerformance` with 100-byte records. Ringlog fsyncs acknowledgements and Kafka does not.", []definition{
		{name: "queues", task: &task{needs("java", withKafka, shareGroups.build), queues}},
	}},
	{"console-pages", "Web console", "The bulk load is durable. The slowest page is measured on three brokers with 10,000 partitions and 10,000 groups.", []definition{
		{name: "console", task: goBenchmarks(console)},
		{name: "console-pages", task: goBenchmarks(consolePages, "-partitions", "100", "-groups", "100")},
	}},
	{"mirrors", "Mirrors", "A backlog of 1 KiB records is copied from Kafka to Ringlog. MirrorMaker 2 is warmed by the first half of the backlog,\nwithout a check that its throughput is flat.", []definition{
		{name: "mirrors", task: &task{needs("java", withKafka, withMirrorMaker, buildTool("mirrorbench")), mirrors}},
	}},
	{"niclab", "1 against 10 Gbps", "Durable 1,000-byte records on [shaped links](docs/sizing.md#the-nic-lab), against the prediction of `ringlog plan` and its range.\n" +
		"Groups read from memory.", []definition{
		{name: "niclab", task: &task{needs("iperf3 ip tc ss nstat nsenter", buildTool("niclab")), nicLab}},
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

func definitionOf(name string) (definition, bool) {
	for _, s := range sections {
		for _, d := range s.rows {
			if d.name == name {
				return d, true
			}
		}
	}
	return definition{}, false
}

func (o *options) inProfile(d definition) bool { return !d.fullOnly || o.profile != short }

func (d definition) overrides(p profile) []string {
	if d.name == "" {
		return nil
	}
	return strings.Fields("name=" + d.name + " " + d.set + " " + pick(p, d.short+" warm_up=50ms duration=200ms", d.short, d.full))
}
