// Package clusterview gathers figures from all brokers of a cluster over the peer port, and keeps each broker's history
// of the last hour.
//
// Results are not filtered by ACLs. They are cached briefly and shared between callers, who must not modify them.
// Every result names the brokers that it lacks. The types of queries are exchanged as JSON between releases: add fields,
// and change none.
//
// This package is implementation, and can change in any release.
package clusterview

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/admin/health"
	"ringlog/broker"
	"ringlog/cluster/rpc"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/stalls"
)

// Source connects a View to a running broker.
type Source struct {
	Broker *broker.Broker
	// Describe returns this broker's figures, except Rates.
	Describe func() Broker
	// Disk returns the size of all online disks and the available part.
	Disk func() (bytes, free int64)
}

// View is one broker's view of its cluster. After Start it is safe for concurrent use.
type View struct {
	source   atomic.Pointer[Source]
	bindings []func(*rpc.Endpoint) // one for each query
	cache    cache
	meters   meters
	history  history
	copies   copies

	brokers      *Query[struct{}, Broker]
	topics       *Query[struct{}, map[string]Topic]
	replicas     *Query[string, []replicaReport]
	intervals    *Query[time.Duration, []interval]
	stages       *Query[time.Duration, *stageHistograms]
	stalls       *Query[stalls.Query, stalls.Report]
	topicHistory *Query[seriesRequest, []TopicPoint]
	groupHistory *Query[seriesRequest, []GroupPoint]
	lag          *Query[lagSelection, lagReport]
	rebalances   *Query[[]byte, rebalancesReport]
	samples      *Query[samplesRequest, []sentSample]
}

// New returns a View that responds to no peer before Start.
func New() *View {
	v := &View{}
	v.brokers = Register(v, rpc.ViewBroker, v.serveBroker)
	v.topics = Register(v, rpc.ViewTopics, v.serveTopics)
	v.replicas = Register(v, rpc.ViewReplicas, v.serveReplicas)
	v.intervals = Register(v, rpc.ViewHistory, v.serveIntervals)
	v.stages = Register(v, rpc.ViewStages, v.serveStages)
	v.stalls = Register(v, rpc.ViewStalls, v.serveStalls)
	v.topicHistory = Register(v, rpc.ViewTopicHistory, v.serveTopicHistory)
	v.groupHistory = Register(v, rpc.ViewGroupHistory, v.serveGroupHistory)
	v.lag = Register(v, rpc.ViewLag, v.serveLag)
	v.rebalances = Register(v, rpc.ViewRebalances, v.serveRebalances)
	v.samples = Register(v, rpc.ViewSamples, v.serveSamples)
	return v
}

// Start takes the first sample of the history and begins to respond to peers. All queries must be registered by then.
func (v *View) Start(source Source) {
	v.sample(&source, time.Now())
	v.source.Store(&source)
	for _, bind := range v.bindings {
		bind(source.Broker.Peers())
	}
}

// Run samples the history until stop is closed. REQUIRES: Start was called.
func (v *View) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	var copying sync.WaitGroup
	defer copying.Wait()
	defer cancel()
	if v.broker().Image().Clustered() {
		copying.Go(func() { v.keepCopies(ctx) })
	}
	for {
		// Multiples of the interval, so that the samples of all brokers cover the same time.
		now := time.Now()
		select {
		case <-stop:
			return
		case <-time.After(now.Add(sampleInterval / 2).Truncate(sampleInterval).Add(sampleInterval).Sub(now)):
			v.sample(v.source.Load(), time.Now())
		}
	}
}

func (v *View) broker() *broker.Broker { return v.source.Load().Broker }

// Coordinator returns the broker that coordinates a group, or false if there is none.
func (v *View) Coordinator(group string) (node int32, ok bool) {
	node, ok = v.broker().CoordinatorNode(group)
	return node, ok && node >= 0
}

// Broker has the figures of one broker.
type Broker struct {
	Node               int32     `json:"node"`
	Version            string    `json:"version"`
	StartedAt          time.Time `json:"started_at"`
	Ready              bool      `json:"ready"`
	Healthy            bool      `json:"healthy"`
	Health             string    `json:"health"`
	Controller         int32     `json:"controller"`
	PartitionsLed      int       `json:"partitions_led"`
	Replicas           int       `json:"replicas"`
	UnderReplicated    int       `json:"under_replicated"`
	UnderMinISR        int       `json:"under_min_isr"`
	OfflineLogs        int       `json:"offline_logs"`
	PoisonedLogs       int64     `json:"poisoned_logs"`
	Connections        int64     `json:"connections"`
	DiskBytes          int64     `json:"disk_bytes"`
	DiskFreeBytes      int64     `json:"disk_free_bytes"`
	DiskKeptFreeBytes  int64     `json:"disk_kept_free_bytes"`
	MemoryBytes        int64     `json:"memory_bytes"`
	CPUs               int       `json:"cpus"`
	CacheWindowSeconds float64   `json:"cache_window_seconds"`
	// Rates leave out internal topics.
	Rates Rates `json:"rates"`
	// Disks are in the order of the configuration. DiskBytes, DiskFreeBytes and DiskKeptFreeBytes are their sums.
	Disks []Disk `json:"disks"`
	// Facts is in every report of a broker. The console removes it from its responses.
	Facts *health.Broker `json:"facts,omitempty"`
}

// Disk has the figures of one data directory. The sizes are 0 while it is offline.
type Disk struct {
	Path string `json:"path"`
	adminwire.Disk
	Replicas      int   `json:"replicas"`
	Bytes         int64 `json:"bytes"`
	FreeBytes     int64 `json:"free_bytes"`
	KeptFreeBytes int64 `json:"kept_free_bytes"`
}

// UsedShare is how full the disk's file system is.
func (d Disk) UsedShare() float64 { return health.UsedShare(d.FreeBytes, d.Bytes) }

// Brokers returns the brokers that responded, by id.
func (v *View) Brokers(ctx context.Context) (brokers []Broker, missing []Missing) {
	reports, missing := v.brokers.All(ctx, struct{}{})
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		brokers = append(brokers, reports[node])
	}
	return brokers, missing
}

func (v *View) serveBroker(context.Context, struct{}) (Broker, error) {
	figures := v.source.Load().Describe()
	figures.Rates = v.meters.totalRates()
	return figures, nil
}
