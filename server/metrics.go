package server

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"ringlog/broker"
	"ringlog/broker/mirror"
	"ringlog/broker/tier"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/frontend/kafka"
	"ringlog/frontend/kafka/fetchsession"
	"ringlog/frontend/security"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/producerbudget"
	"ringlog/meta"
	"ringlog/net/stream"
	"ringlog/raftctl"
	"ringlog/replication/salvage"
)

// registerProcess adds what every Go process can tell.
func registerProcess(registry *prometheus.Registry) {
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewBuildInfoCollector(),
	)
}

// sample is one look at all parts.
type sample struct {
	expiry *adminwire.Expiry
	moves  engine.MoveCounters
	engine engine.Metrics
	stream *stream.Metrics
	quorum raftctl.Status
	image  *meta.Image
	// producers counts the producers that partitions remember.
	producers *producerbudget.Budget
	// salvage lists the records that are set aside.
	salvage salvage.Report
	// zeroCopy counts what was sent without a copy.
	zeroCopy *zeroCopy
	// security counts rejections and throttling.
	security *security.Metrics
	// rejectedTLS counts the ports whose TLS files on disk are invalid.
	rejectedTLS int
	// logDropped and auditDropped count lines that their output did not take.
	logDropped, auditDropped int64
	// fetching describes the fetch sessions of consumers.
	fetching fetchsession.Status
	// requests is what large requests hold.
	requests kafka.RequestMemory
	// offline is the number of logs that could not be opened.
	offline int
	nodeID  int32
	healthy bool
	ready   bool
	// coordinators runs groups, which are counted in groups.
	coordinators *coord.Metrics
	groups       group.Counts
	// topics is what the topics of this broker are and were given.
	topics topicLook
	// offsetsCommitted counts offsets that consumers were told are committed.
	offsetsCommitted              int64
	replication                   broker.ReplicationMetrics
	transactions                  transactionSample
	queues                        broker.ShareMetrics
	tier                          tier.Metrics
	mirror                        mirror.Metrics
	sameRackBytes, crossRackBytes int64
}

// metric is one figure without labels.
type metric struct {
	name  string // behind "ringlog_"
	help  string
	kind  prometheus.ValueType
	value func(s *sample) float64
}

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

// metrics is everything that is exported without labels. Labels are only what is bounded by this program (an API, a pool,
// a shard) or by a setting (a topic); never a client. Where Kafka has a figure for the same, its
// name stands at the end of the help text, because that is what operators search for.
var metrics = append([]metric{
	{"healthy", "Whether the broker and all its logs are healthy, as reported by /healthz.", gauge, func(s *sample) float64 { return truth(s.healthy) }},
	{"ready", "Whether the broker is serving clients, as reported by /readyz.", gauge, func(s *sample) float64 { return truth(s.ready) }},
	{"offline_logs", "Replicas on this broker whose logs could not be opened or created (Kafka: OfflineReplicaCount).", gauge, func(s *sample) float64 { return float64(s.offline) }},

	{"network_connections", "Open connections of Kafka clients (Kafka: connection-count).", gauge, func(s *sample) float64 { return float64(s.stream.ConnectionsOpen.Load()) }},
	{"network_connections_light", "Open connections served by event loops rather than dedicated goroutines.", gauge, func(s *sample) float64 { return float64(s.stream.ConnectionsLight.Load()) }},
	{"network_connections_moved_total", "Connections moved from an event loop to dedicated goroutines.", counter, func(s *sample) float64 { return float64(s.stream.ConnectionsMoved.Load()) }},
	{"network_connections_accepted_total", "Connections accepted (Kafka: connection-creation-total).", counter, func(s *sample) float64 { return float64(s.stream.ConnectionsAccepted.Load()) }},
	{"network_connections_refused_total", "Connections rejected by max.connections or max.connections.per.ip.", counter,
		func(s *sample) float64 {
			return float64(s.stream.ConnectionsRefused.Load() + s.stream.ConnectionsRefusedByAddress.Load())
		}},
	{"network_connections_delayed_total", "Connections delayed, by up to a second, because earlier ones from their address sent malformed requests or none.", counter, func(s *sample) float64 { return float64(s.stream.ConnectionsDelayed.Load()) }},
	{"network_connections_queued_total", "Connections that had to wait because the remaining file descriptors are reserved. Those behind them in the kernel's queue are not counted.", counter, func(s *sample) float64 { return float64(s.stream.ConnectionsQueued.Load()) }},
	{"network_listeners_waiting", "Listeners on which new connections are waiting for a file descriptor.", gauge, func(s *sample) float64 { return float64(s.stream.ListenersWaiting.Load()) }},
	{"network_accept_errors_total", "Failures to accept a connection, such as a lack of file descriptors.", counter, func(s *sample) float64 { return float64(s.stream.AcceptErrors.Load()) }},
	{"network_received_bytes_total", "Bytes read from clients (Kafka: incoming-byte-total).", counter, func(s *sample) float64 { return float64(s.stream.BytesIn.Load()) }},
	{"network_sent_bytes_total", "Bytes written to clients (Kafka: outgoing-byte-total).", counter, func(s *sample) float64 { return float64(s.stream.BytesOut.Load()) }},
	{"network_spliced_bytes_total", "Bytes sent to clients without a copy.", counter, func(s *sample) float64 { return float64(s.stream.BytesSpliced.Load()) }},
	{"network_copied_bytes_total", "Bytes copied into client sockets.", counter, func(s *sample) float64 { return float64(s.stream.BytesCopied.Load()) }},
	{"network_follower_spliced_bytes_total", "Bytes sent to followers without a copy.", counter, func(s *sample) float64 { return float64(s.zeroCopy.followerSpliced.Load()) }},
	{"network_follower_copied_bytes_total", "Bytes copied into follower sockets.", counter, func(s *sample) float64 { return float64(s.zeroCopy.followerCopied.Load()) }},
	{"network_pinned_bytes", "Size of the cache pages that sockets may still refer to after zero-copy sends.", gauge, func(s *sample) float64 { return float64(s.zeroCopy.pinnedBytes()) }},
	{"network_splice_limited_bytes_total", "Bytes copied because sockets pinned the maximum of memory or no pipe was free.", counter, func(s *sample) float64 { return float64(s.zeroCopy.limitedBytes()) }},
	{"network_requests_total", "Complete requests received.", counter, func(s *sample) float64 { return float64(s.stream.Requests.Load()) }},
	{"network_replies_total", "Replies written.", counter, func(s *sample) float64 { return float64(s.stream.Replies.Load()) }},
	{"network_writes_total", "Socket writes; each carries all responses that are ready.", counter, func(s *sample) float64 { return float64(s.stream.Writes.Load()) }},
	{"network_budget_waits_total", "Times a connection was paused by its in-flight request limit.", counter, func(s *sample) float64 { return float64(s.stream.BudgetWaits.Load()) }},
	{"network_memory_waits_total", "Times a connection was paused because request memory was exhausted.", counter, func(s *sample) float64 { return float64(s.stream.MemoryWaits.Load()) }},
	{"network_idle_closed_total", "Connections closed by connections.max.idle.ms.", counter, func(s *sample) float64 { return float64(s.stream.IdleClosed.Load()) }},
	{"network_silent_closed_total", "Connections closed without sending a complete request, after 30 s or by eviction.", counter, func(s *sample) float64 { return float64(s.stream.SilentClosed.Load()) }},
	{"network_slow_readers_closed_total", "Connections closed because the client did not read its responses.", counter, func(s *sample) float64 { return float64(s.stream.SlowReadersClosed.Load()) }},

	{"kafka_request_memory_limit_bytes", "Go heap budget for large requests and their responses.", gauge, func(s *sample) float64 { return float64(s.requests.LimitBytes) }},
	{"kafka_request_memory_in_use_bytes", "Estimated Go heap held by large requests and their responses.", gauge, func(s *sample) float64 { return float64(s.requests.InUseBytes) }},
	{"kafka_request_memory_waits_total", "Large requests that had to wait for memory.", counter, func(s *sample) float64 { return float64(s.requests.Waits) }},
	{"kafka_unread_answers_closed_total", "Connections closed for not reading a large response while other requests waited for memory.", counter, func(s *sample) float64 { return float64(s.requests.Evicted) }},
	{"kafka_fetch_sessions", "Active fetch sessions (KIP-227) (Kafka: NumIncrementalFetchSessions).", gauge, func(s *sample) float64 { return float64(s.fetching.Sessions) }},
	{"kafka_fetch_session_partitions", "Partitions of all fetch sessions (Kafka: NumIncrementalFetchPartitionsCached).", gauge, func(s *sample) float64 { return float64(s.fetching.Partitions) }},
	{"kafka_fetch_session_evictions_total", "Fetch sessions evicted from the cache (Kafka: IncrementalFetchSessionEvictionsPerSec).", counter, func(s *sample) float64 { return float64(s.fetching.Evictions) }},

	{"group_groups", "Consumer groups that this broker coordinates, those with offsets only included (Kafka: NumGroups).", gauge, func(s *sample) float64 { return float64(s.groups.Groups) }},
	{"group_offsets", "Committed offsets of all groups (Kafka: NumOffsets).", gauge, func(s *sample) float64 { return float64(s.groups.Offsets) }},
	{"group_offsets_committed_total", "Offset commits acknowledged, counted per partition.", counter, func(s *sample) float64 { return float64(s.offsetsCommitted) }},
	{"coordinator_partitions", "Offsets topic partitions led by this broker.", gauge, func(s *sample) float64 { return float64(s.coordinators.Partitions.Load()) }},
	{"coordinator_loading", "Offsets topic partitions that are loading; their groups wait.", gauge, func(s *sample) float64 { return float64(s.coordinators.Loading.Load()) }},
	{"coordinator_loads_total", "Coordinator loads completed.", counter, func(s *sample) float64 { return float64(s.coordinators.Loads.Load()) }},
	{"coordinator_load_failures_total", "Coordinator loads that failed and are retried.", counter, func(s *sample) float64 { return float64(s.coordinators.LoadFailures.Load()) }},
	{"coordinator_loaded_records_total", "Records replayed.", counter, func(s *sample) float64 { return float64(s.coordinators.LoadedRecords.Load()) }},
	{"coordinator_requests_total", "Requests and notifications processed by coordinators.", counter, func(s *sample) float64 { return float64(s.coordinators.Requests.Load()) }},
	{"coordinator_refused_total", "Requests rejected because the coordinator was elsewhere, loading or overloaded.", counter, func(s *sample) float64 { return float64(s.coordinators.Refused.Load()) }},
	{"coordinator_appends_total", "Batches appended by coordinators.", counter, func(s *sample) float64 { return float64(s.coordinators.Appends.Load()) }},
	{"coordinator_append_failures_total", "Coordinator batches that failed to commit, causing a reload.", counter, func(s *sample) float64 { return float64(s.coordinators.AppendFailures.Load()) }},
	{"coordinator_appended_records_total", "Records appended by coordinators.", counter, func(s *sample) float64 { return float64(s.coordinators.AppendedRecords.Load()) }},
	{"coordinator_held_bytes", "Estimated memory of all group members and committed offsets, limited by ringlog.groups.bytes.", gauge, func(s *sample) float64 { return float64(s.coordinators.HeldBytes.Load()) }},
	{"coordinator_panics_total", "Coordinator panics; each is a bug.", counter, func(s *sample) float64 { return float64(s.coordinators.Panics.Load()) }},

	{"metadata_topics", "Topics (Kafka: GlobalTopicCount).", gauge, func(s *sample) float64 { return float64(s.image.TopicCount()) }},
	{"metadata_partitions", "Partitions of all topics (Kafka: GlobalPartitionCount).", gauge, func(s *sample) float64 { return float64(s.image.PartitionCount()) }},
	{"metadata_led_partitions", "Partitions that this broker leads (Kafka: LeaderCount).", gauge, func(s *sample) float64 { return float64(s.topics.partitions.led) }},
	{"metadata_under_replicated_partitions", "Partitions that this broker leads with a replica that is not in sync (Kafka: UnderReplicatedPartitions).", gauge, func(s *sample) float64 { return float64(s.topics.partitions.underReplicated) }},
	{"metadata_under_min_isr_partitions", "Partitions led by this broker with fewer in-sync replicas than min.insync.replicas (Kafka: UnderMinIsrPartitionCount).", gauge, func(s *sample) float64 { return float64(s.topics.partitions.underMinISR) }},
	{"metadata_active_controller", "Whether this broker is the quorum's leader; the sum over all brokers is 1 (Kafka: ActiveControllerCount).", gauge, func(s *sample) float64 { return truth(s.quorum.LeaderID == s.nodeID) }},
	{"topics_left_out", "Topics aggregated as (others) because of ringlog.metrics.topics.max.", gauge, func(s *sample) float64 { return float64(s.topics.leftOut) }},
	{"metadata_tombstones", "Logs of deleted topics whose removal some broker has not confirmed.", gauge, func(s *sample) float64 { return float64(len(s.image.Tombstones())) }},
	{"metadata_leader", "Broker id of the quorum's leader, -1 when there is none (Kafka: current-leader).", gauge, func(s *sample) float64 { return float64(s.quorum.LeaderID) }},
	{"metadata_term", "Term of the quorum (Kafka: current-epoch).", gauge, func(s *sample) float64 { return float64(s.quorum.Term) }},
	{"metadata_applied_index", "Index of the metadata log that is applied (Kafka: last-applied-record-offset).", gauge, func(s *sample) float64 { return float64(s.quorum.Applied) }},
	{"metadata_log_bytes", "Bytes of the metadata log since the last snapshot.", gauge, func(s *sample) float64 { return float64(s.quorum.LogBytes) }},
	{"metadata_snapshot_bytes", "Bytes of the metadata snapshot.", gauge, func(s *sample) float64 { return float64(s.quorum.SnapshotBytes) }},
}, slices.Concat(clusterMetrics, engineMetrics, replicationMetrics, producerMetrics, transactionMetrics, queueMetrics, tierMetrics, salvageMetrics, mirrorMetrics, expiryMetrics, securityMetrics, logMetrics)...)

// startMetrics is how many of metrics, from the first on, are there from the begin of a start.
const startMetrics = 2

// groupsCountTimeout bounds how long whoever looks waits for coordinators that wait for the disk.
const groupsCountTimeout = time.Second

// collector shows all parts of a Server to Prometheus.
type collector struct{ server *Server }

var (
	descriptions     = describe()
	apiLatency       = prometheus.NewDesc("ringlog_kafka_request_seconds", "Time from receiving a request to responding, for all frontends, by the equivalent Kafka API. Includes Fetch long polling; a Produce with acks=0 has no response (Kafka: TotalTimeMs).", []string{"api"}, nil)
	apiRequests      = prometheus.NewDesc("ringlog_kafka_requests_total", "Requests of all frontends, by the equivalent Kafka API (Kafka: RequestsPerSec).", []string{"api"}, nil)
	apiErrors        = prometheus.NewDesc("ringlog_kafka_errors_total", "Partition, topic and request errors returned, by API (Kafka: ErrorsPerSec).", []string{"api"}, nil)
	sessionsClosed   = prometheus.NewDesc("ringlog_kafka_sessions_closed_total", "Connections closed because of a request, by cause.", []string{"cause"}, nil)
	handlerPanics    = prometheus.NewDesc("ringlog_kafka_panics_total", "Request handler panics in any frontend; each is a bug.", nil, nil)
	skewedBatches    = prometheus.NewDesc("ringlog_kafka_skewed_batches_total", "Stored batches with timestamps older than retention.ms or more than an hour ahead of the broker's clock.", nil, nil)
	poolLimitBytes   = prometheus.NewDesc("ringlog_memory_limit_bytes", "Memory budget, by pool.", []string{"pool"}, nil)
	poolInUseBytes   = prometheus.NewDesc("ringlog_memory_in_use_bytes", "Memory in use, by pool.", []string{"pool"}, nil)
	startSeconds     = prometheus.NewDesc("ringlog_start_seconds", "Duration of each startup phase.", []string{"phase"}, nil)
	labelled         = slices.Concat([]*prometheus.Desc{problemsMetric, startSeconds, apiLatency, apiRequests, apiErrors, sessionsClosed, handlerPanics, skewedBatches, poolLimitBytes, poolInUseBytes, limitReached, limitUsed}, engineDescriptions(), diskDescriptions(), topicDescriptions(), stallDescriptions)
	_                = prometheus.Collector(&collector{})
	metricNamePrefix = "ringlog_"
)

func describe() []*prometheus.Desc {
	list := make([]*prometheus.Desc, len(metrics))
	for n, m := range metrics {
		list[n] = prometheus.NewDesc(metricNamePrefix+m.name, m.help, nil, nil)
	}
	return list
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, description := range descriptions {
		out <- description
	}
	for _, description := range labelled {
		out <- description
	}
}

// Collect implements prometheus.Collector. Before the start is over there is only to tell that it is not.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	s := c.server
	if !s.started.Load() {
		for n, m := range metrics[:startMetrics] {
			out <- prometheus.MustNewConstMetric(descriptions[n], m.kind, m.value(&sample{}))
		}
		return
	}
	health := s.health(context.Background())
	look := sample{engine: s.engine.Metrics(), stream: s.listener.Metrics(), quorum: s.metadataStatus(), image: s.controller.Image(), offline: s.broker.OfflineLogs(), fetching: s.kafka.FetchSessions(), requests: s.kafka.RequestMemory(),
		nodeID: s.broker.NodeID(), healthy: health.Healthy, ready: health.Ready, topics: s.topics.look(s.broker, time.Now())}
	ctx, cancel := context.WithTimeout(context.Background(), groupsCountTimeout)
	defer cancel()
	look.coordinators, look.groups = s.broker.GroupMetrics(), s.broker.CountGroups(ctx)
	look.offsetsCommitted = s.kafka.Metrics().Committed()
	look.queues = s.broker.Queues().Metrics()
	look.transactions = sampleTransactions(ctx, s.broker)
	look.logDropped, look.auditDropped = logqueue.Of(s.config.Logger).Dropped(), s.config.auditQueue.Dropped()
	look.security, look.rejectedTLS = &s.config.authority.Metrics, len(s.config.authority.RejectedTLS())
	look.salvage, look.producers = s.broker.Repair().Report(), s.producers
	look.mirror, look.expiry = s.mirrors.Metrics(), s.expiryStatus()
	look.zeroCopy, look.moves = &s.zeroCopy, s.engine.MoveCounters()
	look.replication = s.broker.ReplicationMetrics()
	if remote := s.broker.Tier(); remote != nil {
		look.tier = remote.Metrics()
	}
	look.sameRackBytes, look.crossRackBytes = s.broker.RackFetchBytes()
	for n, m := range metrics {
		out <- prometheus.MustNewConstMetric(descriptions[n], m.kind, m.value(&look))
	}
	for _, phase := range s.phases {
		out <- prometheus.MustNewConstMetric(startSeconds, gauge, phase.Took.Seconds(), phase.Name)
	}
	s.collectProblems(&look, out)
	collectEngine(&look.engine, out)
	collectDisks(s.sampleDisks(), out)
	collectStalls(s.broker.Stalls(), out)
	collectLimits(out)
	collectTableUses(s.tableUses(), out)
	counted := s.kafka.Metrics()
	c.collectTopics(&look.topics, out)
	counted.ByAPI(func(name string, requests, errors int64, took kafka.Latencies) {
		out <- prometheus.MustNewConstMetric(apiRequests, counter, float64(requests), name)
		out <- prometheus.MustNewConstMetric(apiErrors, counter, float64(errors), name)
		if took.Sum > 0 { // most APIs are never asked for, and each has 37 lines
			out <- histogram(apiLatency, took.Classes[:], kafka.LatencyLimit, took.Sum, name)
		}
	})
	for cause, count := range map[string]int64{
		"malformed": counted.Malformed.Load(), "unsupported": counted.Unsupported.Load(), "unacknowledged failure": counted.UnacknowledgedFailures.Load(),
		"frame too large": look.stream.FramesTooLarge.Load(), "unfinished frame": look.stream.UnfinishedFramesClosed.Load(), "out of memory": look.stream.MemoryTimeoutsClosed.Load(),
		"cut off": counted.CutOff.Load(),
	} {
		out <- prometheus.MustNewConstMetric(sessionsClosed, counter, float64(count), cause)
	}
	out <- prometheus.MustNewConstMetric(handlerPanics, counter, float64(counted.Panics.Load()))
	out <- prometheus.MustNewConstMetric(skewedBatches, counter, float64(counted.SkewedBatches.Load()))
	for _, pools := range s.pools.byName() {
		out <- prometheus.MustNewConstMetric(poolLimitBytes, gauge, float64(sumPools(pools, (*buffer.Pool).LimitBytes)), pools[0].Name())
		out <- prometheus.MustNewConstMetric(poolInUseBytes, gauge, float64(sumPools(pools, (*buffer.Pool).InUseBytes)), pools[0].Name())
	}
}

func truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
