package broker

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication"
)

// Cluster connects a broker to the other brokers. All fields are required.
type Cluster struct {
	// Dial opens a connection that the other broker passes to ServeReplication.
	Dial func(ctx context.Context, node int32) (net.Conn, error)
	// Call sends a request that the other broker passes to ServePeerCall.
	Call func(ctx context.Context, node int32, method string, body []byte) ([]byte, error)
	// LeaseValid reports whether the quorum has recently confirmed that this broker is not fenced. It must not block.
	LeaseValid func() bool
	// LeaseGeneration, if set, returns a number that changes before an expired lease becomes valid again. It must not block.
	LeaseGeneration func() uint64
	// ConfirmedImage, if set, returns an image with every change that the quorum has committed. It writes nothing.
	ConfirmedImage func(context.Context) (*meta.Image, error)
	// Currency is optional.
	Currency Currency
	// Doubted, which is optional, lists the logs that may be from another history than the quorum's, as after a restore.
	Doubted []meta.LogID
	// DoubtChanged, which is optional, keeps that list up to date for the next startup. It must not block.
	DoubtChanged func(log meta.LogID, doubted bool)
	// IsForeignDeletion, which is optional, reports whether the deletion with a meta.Tombstone.DeletionID may precede records
	// on this broker, because it has run under other metadata. Its logs then become unlisted and their salvage stays.
	IsForeignDeletion func(meta.LogID) bool
	// RetiredLogs, which is optional, describes the replicas that this directory had before it was replaced and rejoined.
	// Each has its Origin. Those that are unlisted are compared with their leaders and removed.
	RetiredLogs []*meta.Tombstone
}

// ReplicationMetrics describes the replication of one broker.
type ReplicationMetrics = replication.Metrics

// startReplication starts the links of a broker that image shows as registered.
func (b *Broker) startReplication(image *meta.Image) error {
	if b.options.Cluster == nil {
		return nil
	}
	self, registered := image.Broker(b.options.NodeID)
	if b.node.RealEngine == nil || !registered {
		return errors.New("broker: a cluster member needs an *engine.Engine and an image with its registration")
	}
	b.replication.Store(replication.Start(replication.Options{
		NodeID: self.ID, BrokerEpoch: self.Epoch, Engine: b.node.RealEngine, Stored: b.options.StoredMetadata, Logger: b.log,
		Doubted: b.options.Cluster.Doubted, DoubtChanged: b.options.Cluster.DoubtChanged,
		LeaseValid: b.options.Cluster.LeaseValid, Propose: b.proposeInBackground, ResetState: b.tiers.ResetState, DeleteLimit: b.tiers.DeleteLimit,
		Disk: func() replication.DiskHealth {
			m := b.node.RealEngine.Metrics()
			return replication.DiskHealth{Full: m.DiskLow > 0, Stalled: holdsUpReplicas(b.node.RealEngine.Disks()[0]), Failed: m.PoisonedShards > 0}
		},
		Disks: diskHealth(b.node.RealEngine.Disks), Repairable: b.repair.Damage.MayReplace, SetAside: b.repair.Salvage.SetAside, Deletable: b.repair.Deletions.Deletable,
	}, replication.WorkerCount(len(b.node.RealEngine.Metrics().Shards)), b.options.Cluster.Dial))
	b.node.Background.Go(b.electUncleanWhereEnabled)
	b.node.Background.Go(b.runElector)
	return nil
}

// holdsUpReplicas reports whether other replicas should take over from a disk. It need not be hung: a dying disk
// completes its requests too, after the clients have given up. A backlog in the broker does not count: it may be an overload
// that a new leader would have too, and a failover would drop acks=1 records. Replication compares the replicas instead.
func holdsUpReplicas(d engine.DiskStatus) bool { return d.Pending >= engine.SlowAfter }

// diskHealth returns replication.Options.Disks, which is nil for a single disk.
func diskHealth(disks func() []engine.DiskStatus) func() []replication.DiskHealth {
	if len(disks()) == 1 {
		return nil
	}
	return func() (health []replication.DiskHealth) {
		for _, d := range disks() {
			health = append(health, replication.DiskHealth{Full: d.Full, Stalled: holdsUpReplicas(d), Failed: d.Err != nil})
		}
		return health
	}
}

func (b *Broker) proposeInBackground(command meta.Command, done func(meta.Result, error)) {
	go func() { done(b.node.ProposeWithin(b.closing, node.ProposalTimeout, command)) }()
}

// replicate hands the roles in image to the shards, for the topics of a batch. REQUIRES: mu is held.
func (r *reconciler) replicate(image *meta.Image, topics []openedTopic, deleted []*meta.Topic) {
	service := r.broker.replication.Load()
	if service == nil {
		return
	}
	update := replication.Update{Image: image, Deleted: deleted, Settings: replication.Settings{
		LagMax:       time.Duration(node.ConfigInteger(r.defaults, "replica.lag.time.max.ms")) * time.Millisecond,
		StallMax:     stallMax(r.defaults),
		LeaderRate:   node.ConfigInteger(r.defaults, "leader.replication.throttled.rate"),
		FollowerRate: node.ConfigInteger(r.defaults, "follower.replication.throttled.rate"),
	}}
	for _, t := range topics {
		topic := t.opened
		update.Topics = append(update.Topics, replication.Topic{
			Topic: topic.Topic, Relaxed: topic.Config.FlushMessages > 1, Compact: topic.Config.Compact,
			Log: func(partition int32) (*engine.Log, error) {
				if topic.Logs()[partition].Deferred {
					return nil, replication.ErrDeferred
				}
				return topic.Logs()[partition].Log, topic.Logs()[partition].Err
			},
		})
	}
	service.Each(func(n *replication.Node) { n.Apply(update) })
}

// stallMax is ringlog.replica.stall.ms. Its default does not override a lag that an operator has chosen to tolerate.
func stallMax(d *meta.Defaults) time.Duration {
	if isSet(d, "replica.lag.time.max.ms") && !isSet(d, "ringlog.replica.stall.ms") {
		return 0
	}
	return time.Duration(node.ConfigInteger(d, "ringlog.replica.stall.ms")) * time.Millisecond
}

// StalledFollowers returns the brokers that have recently stalled commits of partitions that this broker leads.
func (b *Broker) StalledFollowers() (brokers []int32) {
	return b.collectBrokers((*replication.Node).StalledFollowers)
}

// SlowReplicas returns the brokers that hold up partitions that this broker leads, because they store records much more
// slowly than the other replicas. It includes this broker while it is out of an ISR that it has left for that reason.
func (b *Broker) SlowReplicas() []int32 { return b.collectBrokers((*replication.Node).SlowReplicas) }

// collectBrokers returns the sorted union of what list returns for each replication worker.
func (b *Broker) collectBrokers(list func(*replication.Node) []int32) (brokers []int32) {
	if service := b.replication.Load(); service != nil {
		service.Each(func(n *replication.Node) { brokers = append(brokers, list(n)...) })
	}
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

// ServeReplication serves the follower broker at the other end of conn until the connection ends, and closes it.
func (b *Broker) ServeReplication(from int32, conn net.Conn) {
	if service := b.replication.Load(); service != nil {
		service.Serve(from, conn)
		return
	}
	_ = conn.Close() // not started yet: the follower dials again
}

// LogEnd returns the epoch of the last batch and the end offset of the local replica of a partition.
func (b *Broker) LogEnd(topic meta.TopicID, partition int32) (epoch int32, end int64, ok bool) {
	t, err := b.TopicByID(topic)
	if err != nil || t.LocalLog(partition) == nil {
		return -1, -1, false
	}
	state := t.LocalLog(partition).State()
	return state.Epochs.Last(), state.Next, state.Err == nil && !b.Image().OnOfflineDisk(&t.Partitions[partition], b.options.NodeID)
}

// ReplicationMetrics returns the current figures; they are zero on a standalone broker.
func (b *Broker) ReplicationMetrics() (m ReplicationMetrics) {
	if service := b.replication.Load(); service != nil {
		m = service.Metrics()
	}
	return m
}

// ReplicationLinks returns how many connections replication has open. It does not block.
func (b *Broker) ReplicationLinks() int {
	if service := b.replication.Load(); service != nil {
		return service.Links()
	}
	return 0
}

// CutOffTimeout is how long a frontend ignores CutOff. It outlasts the election of a controller, during which a healthy
// broker may look cut off.
const CutOffTimeout = 5 * time.Second

// CutOff reports whether this broker has lost the metadata quorum and a replica, and can commit to no replicated partition.
// Its metadata may then be outdated, and a frontend should make its clients try another broker. It does not block.
func (b *Broker) CutOff() bool {
	service := b.replication.Load()
	return service != nil && service.CutOff()
}

// produceLog returns the log to append to. In a cluster the shard decides whether this broker leads: it has to see a
// rejected batch to keep the producer's next one from overtaking it.
func (b *Broker) produceLog(topic *Topic, partition int32) (*engine.Log, error) {
	cluster, log := b.options.Cluster, topic.LocalLog(partition)
	if cluster == nil || log == nil {
		return b.node.LeaderLog(topic, partition, LeaderEpochAny)
	}
	p := &topic.Partitions[partition]
	if !slices.Contains(p.ISR, b.options.NodeID) && !slices.Contains(p.ELR, b.options.NodeID) {
		return nil, ErrNotLeader
	}
	return log, nil
}

// leaderOnly reports whether a produce may be acknowledged without the followers. A broker whose lease has expired may
// have been replaced, so it treats every produce as acks=all.
func (b *Broker) leaderOnly(acks Acks) bool {
	return acks != AcksAll && (b.options.Cluster == nil || b.options.Cluster.LeaseValid())
}
