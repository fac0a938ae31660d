package broker

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"ringlog/broker/clientmetrics"
	"ringlog/broker/internal/lagwatch"
	"ringlog/broker/internal/node"
	"ringlog/broker/internal/queue"
	"ringlog/broker/internal/repairer"
	"ringlog/broker/internal/tiering"
	"ringlog/broker/internal/transaction"
	"ringlog/engine"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/base/stages"
	"ringlog/internal/base/stalls"
	"ringlog/meta"
	"ringlog/replication"
)

// Controller is the control plane as the broker needs it: raftctl implements
// it, server joins the two.
type Controller interface {
	// Propose has command ordered by the quorum and applied, and returns what
	// meta.Apply answered. The change reaches Broker.Apply as well, in order
	// with all others, before or after Propose returns.
	Propose(ctx context.Context, command meta.Command) (meta.Result, error)
}

// NewReplica makes the state machine of one partition's log.
type NewReplica func(label string) engine.Replica

// Options configures a Broker. Fields without a default are required.
type Options struct {
	NodeID     int32
	Engine     engine.API
	Controller Controller
	NewReplica NewReplica
	// Cluster is nil on a standalone broker.
	Cluster *Cluster
	// Defaults are the broker's own configurations, which hold for topics that set none
	// themselves as far as none are set dynamically.
	Defaults *meta.Defaults
	// NumPartitions is num.partitions, for topics created without a number. The default is 1.
	NumPartitions int32
	// ReplicationFactor is default.replication.factor. The default is 1.
	ReplicationFactor int16
	// ReplicationFactorDerived says that ReplicationFactor does not come from the operator, but from the number of peers.
	ReplicationFactorDerived bool
	// MinISRChosen says that min.insync.replicas in Defaults comes from the operator and is not a cluster's default.
	MinISRChosen bool
	// LogDir is the data directory, for people: an absolute path.
	LogDir string
	// DiskSpace returns the bytes of its file system, all and usable; nil does not know.
	DiskSpace func() (total, usable int64, err error)
	// DiskMissing says that a disk is offline at this startup. Logs that the last run may have created on it, without
	// the metadata knowing, are not created on another disk.
	DiskMissing bool
	// DiskLost says that a disk was given up, removed or restored since the last run. Recover then creates no log on
	// a standalone broker, where a log takes records before the metadata knows that it exists.
	DiskLost bool
	// KeepLeftOver, if set, is told of a damaged log whose files stay after its replacement.
	KeepLeftOver func(meta.LogID)
	// DiskAcceptedMillis is when an operator last accepted an older copy of a disk, or 0.
	DiskAcceptedMillis int64
	// CheckCopy returns an error if somebody may read the topic target but not source. Dead letters then have nothing of
	// their records' content. nil allows every copy.
	CheckCopy func(source, target string) error
	// Quorum describes the metadata quorum; nil when there is none.
	Quorum func() QuorumStatus
	// Finalize raises the feature level of a cluster after checking its members; nil on a standalone broker.
	Finalize func(ctx context.Context, level meta.FeatureLevel, validateOnly bool) error
	// StoredMetadata, if set, is what the metadata log held at startup, including uncommitted entries. It helps
	// elections to recognize a restored disk.
	StoredMetadata *meta.Image
	// IsLeftOver, which is optional, reports whether an unlisted log needs no decision of an operator.
	IsLeftOver func(meta.LogID) bool
	// CodecWorkersMax bounds the batches of producers that are decompressed or recompressed at a time, each of which takes
	// megabytes of heap. The default is GOMAXPROCS, which is never exceeded.
	CodecWorkersMax int
	// ProducersMax bounds the producers that are uploaded with a tiered segment. It is at least replica.DefaultProducersMax.
	ProducersMax int
	// Version is the release that admin tools show.
	Version string
	// TopicReadyTimeout bounds how long a topic create waits for its logs after the
	// quorum took it, unless its context has a deadline. The default is 30 s.
	TopicReadyTimeout time.Duration
	// OfflineRetryInterval is the time between two attempts to open a log that
	// failed. The default is 10 s.
	OfflineRetryInterval time.Duration
	// GroupsBytesMax is about how much memory consumer groups may take; the default is no bound.
	GroupsBytesMax int64
	// CoordinatorWorkers is the number of goroutines for the coordinators of groups, and for those of transactions. The default is 1.
	CoordinatorWorkers int
	// LagInterval is the time between two looks at how far consumer groups are behind; negative is never. The default is 5 s.
	LagInterval time.Duration
	// NowMillis is wall-clock time in Unix milliseconds; nil is the system's. Coordinators measure sessions by it when it is given, and
	// else by a clock that does not jump.
	NowMillis func() int64
	// Clock replaces the system's clock if NowMillis is nil. It may jump: coordinators do not measure sessions by it.
	// While mayExpire is false, nothing is deleted because of its age.
	Clock func() (nowMillis int64, mayExpire bool)
	// Logger gets what operators should know; the default discards it.
	Logger *slog.Logger
}

// Broker is this node's services. See the package comment for who may call what.
type Broker struct {
	// Reader is that of node. It provides Image, Defaults, WatchImage, Topic and TopicByID.
	*node.Reader

	options Options
	engine  engine.API
	log     *slog.Logger
	began   time.Time
	// fetchBytesMax is fetch.max.bytes, above which no client can ask.
	fetchBytesMax int
	// producerExpirationMillis is written by the reconciler.
	producerExpirationMillis atomic.Int64

	// node has the view that requests see. Owner of the writes: the reconciler.
	node  node.Node
	calls peerCalls
	// queueDescriptions is replaced by each lag round.
	queueDescriptions atomic.Pointer[[]*Queue]
	// replication is set by Start on a cluster member.
	replication   atomic.Pointer[replication.Service]
	followerReads bool
	racks         rackCounters

	reconciler        reconciler
	recompressors     recompressors
	producers         producerIDs
	successors        successors
	validationWorkers validationWorkers
	creating          creations
	groups            groups
	queues            *queue.Service
	lag               *lagwatch.Watch
	txns              *transaction.Service
	repair            *repairer.Service
	drains            drains
	preferredDisks    diskPreferences
	produceStages     stages.Recorder
	tiers             *tiering.Service
	stalls            *stalls.Monitor
	clients           clientmetrics.Registry
	// offlineLogsTurn is held by listOfflineLogs and AdmitDisk, so that an older list cannot replace a newer state.
	offlineLogsTurn chan struct{}

	closing context.Context
	close   context.CancelCauseFunc
}

// New returns a broker that serves nothing yet: Start carries out the first
// image.
func New(o Options) *Broker {
	if o.Engine == nil || o.Controller == nil || o.NewReplica == nil || o.Defaults == nil {
		panic("broker: Options lack Engine, Controller, NewReplica or Defaults")
	}
	if o.NumPartitions == 0 {
		o.NumPartitions = 1
	}
	if o.ReplicationFactor == 0 {
		o.ReplicationFactor = 1
	}
	if o.TopicReadyTimeout == 0 {
		o.TopicReadyTimeout = 30 * time.Second
	}
	if o.OfflineRetryInterval == 0 {
		o.OfflineRetryInterval = 10 * time.Second
	}
	if o.LagInterval == 0 {
		o.LagInterval = 5 * time.Second
	}
	givenNow := o.NowMillis
	if givenNow != nil {
		o.Clock = func() (int64, bool) { return givenNow(), true }
	} else if o.Clock == nil {
		o.Clock = func() (int64, bool) { return time.Now().UnixMilli(), true }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	b := &Broker{options: o, began: time.Now(), engine: o.Engine, log: o.Logger}
	b.closing, b.close = context.WithCancelCause(context.Background())
	b.initNode()
	b.fetchBytesMax = int(min(node.ConfigInteger(o.Defaults, "fetch.max.bytes"), math.MaxInt32))
	b.producers.turn = make(chan struct{}, 1)
	b.offlineLogsTurn = make(chan struct{}, 1)
	b.followerReads = o.Cluster != nil && node.ConfigText(o.Defaults, "replica.selector.class") != "none"
	b.recompressors.init(o.codecWorkers())
	b.reconciler.init(b)
	b.validationWorkers.init(b)
	b.groups.init(b, givenNow)
	b.initParts()
	b.stalls = b.newStallMonitor()
	return b
}

// initNode publishes an empty view, and hands the node what the broker shares with its parts.
func (b *Broker) initNode() {
	o := &b.options
	b.node = node.Node{NodeID: o.NodeID, Clustered: o.Cluster != nil, Engine: b.engine, Controller: o.Controller,
		Clock: o.Clock, Logger: b.log, LimitedLogger: ratelog.New(b.log, ratelog.Interval), Closing: b.closing}
	b.node.RealEngine, _ = b.engine.(*engine.Engine)
	if o.Cluster != nil {
		b.node.Peers.Send = o.Cluster.Call
	}
	b.Reader = &b.node.Reader
	b.reconciler.topics = b.node.Init(o.Defaults)
}

// NodeID is this broker's id.
func (b *Broker) NodeID() int32 { return b.options.NodeID }

// Now is the time for stamps, in Unix milliseconds. Deleting by age needs ExpiryTime.
func (b *Broker) Now() int64 { return b.node.Now() }

// Close ends everybody who waits in the broker, and waits for the produces that are still
// being checked. The subscription that calls Apply has to be cancelled before, and no
// produce started after; engine and controller stay with their owner.
func (b *Broker) Close() {
	b.StopGroups()
	b.close(ErrClosed)
	if service := b.replication.Load(); service != nil {
		service.Close()
	}
	b.node.Background.Wait()
	b.repair.Wait()
	b.validationWorkers.wait()
	b.txns.Stop()
}

// abandoned reports whether a request ended because its client disconnected or the broker is closing. Unlike a
// timeout, that is not worth a log line: librdkafka drops its bootstrap connection with requests in flight.
func abandoned(ctx context.Context) bool { return ctx.Err() == context.Canceled }

// Queues returns the part that serves share groups and dead letters.
func (b *Broker) Queues() *queue.Service { return b.queues }

// Transactions returns the part that coordinates transactions and writes their markers.
func (b *Broker) Transactions() *transaction.Service { return b.txns }

// Tiers returns the part that knows what is in tiered storage. It also serves a broker that has none.
func (b *Broker) Tiers() *tiering.Service { return b.tiers }

// Repair returns the part that handles corrupt records, lost logs and salvage.
func (b *Broker) Repair() *repairer.Service { return b.repair }

// LagWatch returns the part that samples the lag of the groups that this broker coordinates.
func (b *Broker) LagWatch() *lagwatch.Watch { return b.lag }
