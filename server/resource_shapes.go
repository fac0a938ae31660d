package server

// The shapes of the JSON API. Fields are added, and never renamed or removed: scripts read them. What they mean stands
// in their tag, of which docs/reference/http.md is made.

type brokerShape struct {
	Node               int32   `json:"node" about:"broker id"`
	Cluster            string  `json:"cluster" about:"id of the cluster"`
	Kafka              string  `json:"kafka" about:"Kafka listener address"`
	Advertised         string  `json:"advertised" about:"address advertised to clients"`
	Ready              bool    `json:"ready" about:"clients are served"`
	Healthy            bool    `json:"healthy" about:"ready, with no faults"`
	Sentence           string  `json:"sentence" about:"description of the health state"`
	Controller         int32   `json:"controller" about:"broker that leads the metadata quorum, -1 when there is none"`
	Topics             int     `json:"topics" about:"topics of the cluster"`
	Partitions         int     `json:"partitions" about:"partitions of the cluster"`
	PartitionsLed      int     `json:"partitions_led" about:"partitions that this broker leads"`
	UnderReplicated    int     `json:"under_replicated" about:"led partitions with an out-of-sync replica"`
	OfflineLogs        int     `json:"offline_logs" about:"logs that could not be opened"`
	PoisonedLogs       int64   `json:"poisoned_logs" about:"logs that reject appends after a disk failure"`
	CacheWindowSeconds float64 `json:"cache_window_seconds" about:"time span of the tail cache; spare RAM may hold older records"`
	DiskBytes          int64   `json:"disk_bytes" about:"size of the file system"`
	DiskFreeBytes      int64   `json:"disk_free_bytes" about:"available space"`
	DiskKeptFreeBytes  int64   `json:"disk_kept_free_bytes" about:"free-space minimum below which appends that need space are rejected"`
}

// usageShape is what topics and partitions have in common.
type usageShape struct {
	StoredBytes     int64 `json:"stored_bytes" about:"bytes of its segments"`
	StoredOffsets   int64 `json:"stored_offsets" about:"end offset minus start offset: the record count, unless compacted"`
	ReceivedBytes   int64 `json:"received_bytes" about:"bytes appended since the broker started"`
	ReceivedRecords int64 `json:"received_records" about:"records appended since startup"`
	ProduceErrors   int64 `json:"produce_errors" about:"batches rejected since startup"`
	SentBytes       int64 `json:"sent_bytes" about:"bytes sent to consumers since startup"`
	FetchErrors     int64 `json:"fetch_errors" about:"fetch errors since startup"`
}

type topicsShape struct {
	Topics []topicShape `json:"topics" about:"by name"`
	Next   string       `json:"next,omitempty" about:"cursor for the next page: pass it as after="`
}

type topicShape struct {
	Name              string `json:"name" about:"name"`
	ID                string `json:"id" about:"id"`
	Internal          bool   `json:"internal" about:"only the broker writes it"`
	Partitions        int    `json:"partitions" about:"number of partitions"`
	ReplicationFactor int    `json:"replication_factor" about:"replicas per partition"`
	usageShape
	ReceivedBatches  int64   `json:"received_batches" about:"batches appended since the broker started"`
	RecordsPerBatch  float64 `json:"records_per_batch" about:"recent average records per batch, 0 when idle"`
	BusiestPartition int32   `json:"busiest_partition" about:"recently busiest partition"`
	BusiestRatio     float64 `json:"busiest_ratio" about:"its traffic relative to the average; 0 when idle or with one partition"`
	Advice           string  `json:"advice,omitempty" about:"tuning advice"`
}

type partitionsShape struct {
	Topic      string           `json:"topic" about:"name of the topic"`
	Partitions []partitionShape `json:"partitions" about:"by number"`
	Next       string           `json:"next,omitempty" about:"cursor for the next page: pass it as after="`
}

type partitionShape struct {
	Partition   int32   `json:"partition" about:"number"`
	Leader      int32   `json:"leader" about:"broker that leads it, -1 for none"`
	LeaderEpoch int32   `json:"leader_epoch" about:"incremented on each leader change or leader restart"`
	Replicas    []int32 `json:"replicas" about:"brokers with a replica, the preferred leader first"`
	ISR         []int32 `json:"isr" about:"in-sync replicas"`
	StartOffset int64   `json:"start_offset" about:"first offset stored"`
	EndOffset   int64   `json:"end_offset" about:"high watermark"`
	usageShape
}

type groupsShape struct {
	Groups []groupShape `json:"groups" about:"groups coordinated by this broker, sorted by id"`
	Next   string       `json:"next,omitempty" about:"cursor for the next page: pass it as after="`
}

type groupShape struct {
	ID           string `json:"id" about:"group id"`
	State        string `json:"state" about:"as Kafka calls it: Stable, Empty, PreparingRebalance…"`
	Type         string `json:"type" about:"classic, consumer (KIP-848), share or streams"`
	ProtocolType string `json:"protocol_type" about:"consumer for consumers, empty for a group that only commits"`
}
