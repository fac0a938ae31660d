package broker

import (
	"context"
	"errors"
	"slices"

	"ringlog/broker/internal/lagwatch"
	"ringlog/broker/internal/node"
	"ringlog/broker/internal/queue"
	"ringlog/broker/internal/repairer"
	"ringlog/broker/internal/tiering"
	"ringlog/broker/internal/transaction"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/census"
	"ringlog/meta"
)

// host implements the Host interface of each part. Frontends cannot call the methods that it adds to Broker.
type host struct{ *Broker }

// initParts creates the parts and registers all peer calls.
func (b *Broker) initParts() {
	n, h, o := &b.node, host{b}, &b.options
	repair := repairer.Options{NewReplica: o.NewReplica, KeepLeftOver: o.KeepLeftOver, IsLeftOver: o.IsLeftOver, StoredMetadata: o.StoredMetadata, RetryInterval: o.OfflineRetryInterval}
	if o.Cluster != nil {
		repair.RetiredLogs = o.Cluster.RetiredLogs
	}
	b.repair = repairer.New(n, h, repair)
	b.tiers = tiering.New(n, h, tiering.Options{Defaults: o.Defaults, LogDir: o.LogDir, ProducersMax: o.ProducersMax, CheckUpload: b.repair.Damage.CheckUpload})
	b.queues = queue.New(n, h, b.tiers, queue.Options{CheckCopy: o.CheckCopy, DiskAcceptedMillis: o.DiskAcceptedMillis, FetchBytesMax: b.fetchBytesMax})
	b.lag = lagwatch.New(n, h, b.tiers, b.queues, o.LagInterval, o.NowMillis)
	b.queueDescriptions.Store(new([]*Queue))
	b.txns = transaction.New(n, h, b.repair.Salvage.SetTransactionAside)
	b.calls.init(b)
}

func (h host) Settle() { h.reconciler.settle() }

func (h host) IsForeignDeletion(id meta.LogID) bool {
	c := h.options.Cluster
	return c != nil && c.IsForeignDeletion != nil && c.IsForeignDeletion(id)
}

// Doubts reports whether a log may be from another history, so that equal epochs do not show that the leader has its records.
func (h host) Doubts(log meta.LogID) bool {
	if service := h.replication.Load(); service != nil {
		return service.Doubts(log)
	}
	return slices.Contains(h.options.Cluster.Doubted, log)
}

// RemoveLog removes a log, be it open or left over; nil when there is none.
func (h host) RemoveLog(ctx context.Context, id engine.LogID) error {
	if h.reconciler.late.isRunning(id) { // it would appear after its removal
		return errDiskStalled
	}
	ctx, cancel := h.untilStalled(ctx, id)
	defer cancel()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := h.engine.Delete(ctx, id)
	if errors.Is(err, engine.ErrUnknownLog) {
		if err = h.engine.Remove(ctx, id); errors.Is(err, engine.ErrUnknownLog) {
			return nil
		}
	}
	return err
}

// Commits is commitsByPartition with the queues of this broker's loaded coordinators, each with its oldest unfinished offset.
func (h host) Commits(ctx context.Context) func(topic string, partition int32) ([]string, int64) {
	commits := h.commitsByPartition(ctx)
	ctx, cancel := context.WithTimeout(ctx, repairer.LostLogsWait)
	defer cancel()
	pages, _ := h.ListQueues(ctx)
	for _, page := range pages {
		for _, listed := range page.Groups {
			stored, _ := h.queues.ShareStates(ctx, listed.GroupID) // it may have been deleted since
			for _, s := range stored.States {
				if topic, exists := h.Image().TopicByID(s.Topic); exists {
					name := PartitionName{topic.Name, s.Partition}
					commits[name] = partitionCommits{append(commits[name].groups, listed.GroupID), max(commits[name].offsetMax, queue.DescribeStored(s, nil).Start)}
				}
			}
		}
	}
	return func(topic string, partition int32) ([]string, int64) {
		c := commits[PartitionName{topic, partition}]
		return c.groups, c.offsetMax
	}
}

func (h host) LoadShare(ctx context.Context, r *group.LoadShare) (*group.ShareLoaded, error) {
	return AskGroup[*group.ShareLoaded](ctx, h.Broker, r.GroupID, r)
}

func (h host) StoreShare(ctx context.Context, r *group.StoreShare) (*group.ShareStored, error) {
	return AskGroup[*group.ShareStored](ctx, h.Broker, r.GroupID, r)
}

func (h host) ListShareStates(ctx context.Context, groupID string) (*group.ShareStates, error) {
	return AskGroup[*group.ShareStates](ctx, h.Broker, groupID, &group.ListShareStates{GroupID: groupID})
}

func (h host) ReadShareState(ctx context.Context, r *group.ReadShareState) (*group.ShareState, error) {
	return AskGroup[*group.ShareState](ctx, h.Broker, r.GroupID, r)
}

func (h host) QueueDefaults(ctx context.Context, groupID string) (meta.QueueDefaults, error) {
	return AskGroup[meta.QueueDefaults](ctx, h.Broker, groupID, &group.GetQueueDefaults{GroupID: groupID})
}

func (h host) ListQueues(ctx context.Context) ([]*group.Listed, error) {
	return AskAllGroups[*group.Listed](ctx, h.Broker, func() any { return &group.List{Types: []string{group.TypeShare}} })
}

func (h host) ConfirmLeader(ctx context.Context, topic *meta.Topic, partition int32) error {
	return h.confirmLeader(ctx, topic, partition)
}

func (h host) OffsetAt(ctx context.Context, topic *node.Topic, partition, leaderEpoch int32, timestamp int64, stable bool) (int64, error) {
	list := h.ListOffset
	if stable {
		list = h.ListStableOffset
	}
	found, err := list(ctx, topic, partition, leaderEpoch, timestamp)
	return found.Offset, err
}

func (h host) CreateTopic(ctx context.Context, name string, configs map[string]string) error {
	return h.createTopic(ctx, TopicSpec{Name: name, Partitions: -1, ReplicationFactor: -1, Configs: configs})
}

func (h host) Read(ctx context.Context, r queue.Read) queue.ReadResult {
	f, done := h.NewFetch(), make(chan struct{})
	f.SkipRemoved, f.ReadCommitted, f.internal = r.SkipRemoved, r.ReadCommitted, r.Internal
	f.BytesMax, f.Done = r.BytesMax, func(*Fetch) { close(done) }
	part := f.Add()
	part.Topic, part.Partition, part.Offset, part.BytesMax = r.Topic, r.Partition, r.Offset, r.BytesMax
	f.Start(ctx)
	if !node.Receive(ctx, done) {
		f.Cancel()
		<-done
	}
	return queue.ReadResult{Batches: part.Batches, Bytes: part.Bytes, Aborted: part.Aborted, Err: part.Err, Guarded: f.guarded, Releaser: f}
}

func (h host) Append(ctx context.Context, topic *node.Topic, partition int32, batch []byte) error {
	result, p := make(chan error, 1), h.NewProduce()
	p.Acks, p.Timeout, p.Done = AcksAll, rpc.ShareLetters.Timeout, func(p *Produce) { result <- p.Parts[0].Err }
	*p.Add() = ProducePart{Topic: topic, Partition: partition, Records: batch}
	p.Start()
	select {
	case err := <-result:
		p.Release()
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (h host) ListGroups(ctx context.Context, coordinator int32, r *census.List) (*census.Page, error) {
	return AwaitGroup[*census.Page](ctx, h.groups.ask(coordinator, r))
}

func (h host) Positions(ctx context.Context, coordinator int32, r *census.PositionsOf) (*group.PositionsPage, error) {
	return AwaitGroup[*group.PositionsPage](ctx, h.groups.ask(coordinator, r))
}

func (h host) NoteLoss(ctx context.Context, coordinator int32, r *group.LossTold) (*group.LossNoted, error) {
	return AwaitGroup[*group.LossNoted](ctx, h.groups.ask(coordinator, r))
}

func (h host) PublishQueues(queues []*Queue) { h.queueDescriptions.Store(&queues) }

func (h host) ServedPartition(topic, key string) (*meta.Partition, error) {
	return h.servedPartition(topic, key)
}

func (h host) EndInGroups(coordinator int32, r *group.EndTransaction) transaction.Pending {
	pending := h.groups.ask(coordinator, r)
	return func(ctx context.Context) error {
		_, err := AwaitGroup[*group.TransactionEnded](ctx, pending)
		return err
	}
}

func (h host) PendingInGroups(ctx context.Context, coordinator int32) (*group.PendingTransactions, error) {
	return AwaitGroup[*group.PendingTransactions](ctx, h.groups.ask(coordinator, new(group.ListTransactions)))
}
