package broker

import (
	"context"
	"errors"
	"slices"

	"ringlog/broker/internal/repairer"
	"ringlog/broker/internal/tiering"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/replication"
	"ringlog/meta"
)

// host implements the Host interface of each part. Its methods would be released API if they were Broker's.
type host struct{ *Broker }

// initParts creates the parts and registers all peer calls.
func (b *Broker) initParts() {
	n, h, o := &b.node, host{b}, &b.options
	repair := repairer.Options{NewReplica: o.NewReplica, KeepLeftOver: o.KeepLeftOver, IsLeftOver: o.IsLeftOver, StoredMetadata: o.StoredMetadata, RetryInterval: o.OfflineRetryInterval}
	if o.Cluster != nil {
		repair.RetiredLogs = o.Cluster.RetiredLogs
	}
	b.tiers = tiering.New(n, h, tiering.Options{Defaults: o.Defaults, LogDir: o.LogDir, ProducersMax: o.ProducersMax})
	b.repair = repairer.New(n, h, repair)
	b.calls.init(b)
}

func (h host) Settle() { h.reconciler.settle() }

func (h host) CheckUpload(log *engine.Log, p *meta.Partition, offset int64, batches []byte) error {
	return h.repair.Damage.CheckUpload(log, p, offset, batches)
}

func (h host) HandOver(ctx context.Context, items []rpc.HandoverItem) ([]bool, error) {
	return h.serveHandover(ctx, items)
}

func (h host) SurveyLogs(items []replication.SurveyItem, brokers []int32) []replication.LogSummary {
	return h.surveyLogs(items, brokers)
}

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
	pages, _ := AskAllGroups[*group.Listed](ctx, h.Broker, func() any { return &group.List{Types: []string{group.TypeShare}} })
	for _, page := range pages {
		for _, queue := range page.Groups {
			stored, _ := h.shareStates(ctx, queue.GroupID) // it may have been deleted since
			for _, s := range stored.States {
				if topic, exists := h.Image().TopicByID(s.Topic); exists {
					name := PartitionName{topic.Name, s.Partition}
					commits[name] = partitionCommits{append(commits[name].groups, queue.GroupID), max(commits[name].offsetMax, describeStored(s, nil).Start)}
				}
			}
		}
	}
	return func(topic string, partition int32) ([]string, int64) {
		c := commits[PartitionName{topic, partition}]
		return c.groups, c.offsetMax
	}
}
