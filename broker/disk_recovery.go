package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/repairer"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/replication"
)

// restartLogsRetry is the pause before the quorum is asked again to restart the logs of a disk.
const restartLogsRetry = time.Second

// CloseDisk takes the logs of an offline disk from requests and replication, and closes the disk. It waits as long as the
// device hangs. The methods in this file need an *engine.Engine, and calls for one disk must not overlap.
func (b *Broker) CloseDisk(ctx context.Context, index int) error {
	r := &b.reconciler
	r.lockInTurn()
	image, batch := b.Image(), r.newBatch(b.closing, 0)
	for topic := range b.Topics() {
		if slices.ContainsFunc(topic.Logs(), func(at node.PartitionLog) bool { return at.Log != nil && at.Log.Disk() == index }) {
			batch.add(topic, topic.Topic)
		}
	}
	batch.finish(image, nil)
	r.publish(image)
	r.mu.Unlock()
	return b.node.RealEngine.CloseDisk(ctx, index)
}

// RecoverDisk opens the logs of a disk after engine.Engine.ReopenDisk, and returns the argument of AdmitDisk. As in Recover,
// a log that cannot be opened stays offline alone.
func (b *Broker) RecoverDisk(ctx context.Context, index int) (meta.RestartLogs, error) {
	store := b.node.RealEngine
	image, defaults := b.node.View()
	self, registered := image.Broker(b.options.NodeID)
	if !registered {
		return meta.RestartLogs{}, fmt.Errorf("%w: %d", meta.ErrUnknownBroker, b.options.NodeID)
	}
	command := meta.RestartLogs{Broker: self.ID, BrokerEpoch: self.Epoch, LogsEpochMax: -1}
	var mu sync.Mutex // guards LogsEpochMax
	var group errgroup.Group
	group.SetLimit(logOpensParallel)
	for topic := range image.Topics() {
		config, before := defaults.Topic(topic), len(command.Logs)
		for i := range topic.Partitions {
			partition := &topic.Partitions[i]
			if disk, placed := store.DiskOf(b.node.LogID(partition)); !b.node.Hosts(partition) || !placed || disk != index {
				continue
			}
			spec := b.logSpec(topic, partition, node.LogConfig(&config))
			command.Logs = append(command.Logs, meta.LogID(spec.ID))
			if b.repair.Lost.Frozen(spec.ID) {
				continue
			}
			group.Go(func() error {
				status, err := store.RecoverLog(ctx, index, spec)
				if errors.Is(err, engine.ErrDiskOutdated) {
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					command.LogsEpochMax = max(command.LogsEpochMax, status.Epoch)
				}
				return nil
			})
		}
		if len(command.Logs) > before && config.FlushMessages > 1 {
			command.Unsynced = append(command.Unsynced, topic.ID)
		}
	}
	err := cmp.Or(group.Wait(), context.Cause(ctx))
	return command, err
}

// AdmitDisk has the metadata treat the recovered logs as restarted, and then serves them. It waits for a quorum.
//
// No report of offline logs is in flight meanwhile, because a late one would take the logs offline once they serve.
// A failure that no report has caught stays unreported: a listed log without in-sync followers can lose an unclean election.
func (b *Broker) AdmitDisk(ctx context.Context, index int, restart meta.RestartLogs) error {
	if err := b.bringDiskOnline(ctx, index, restart); err != nil {
		return err
	}
	_, _ = b.listOfflineLogs(ctx, nil) // reportOfflineDisks repeats it
	return nil
}

func (b *Broker) bringDiskOnline(ctx context.Context, index int, restart meta.RestartLogs) error {
	release, err := b.takeOfflineLogsTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	before := b.Image()
	if err := b.restartLogs(ctx, restart); err != nil {
		return err
	}
	store, r := b.node.RealEngine, &b.reconciler
	b.repair.Salvage.ForgetSeen(index)
	b.repair.Salvage.Store.ListDisk(index)
	r.lockInTurn()
	defer r.mu.Unlock()
	if err := store.AdmitDisk(index); err != nil {
		return err
	}
	if service := b.replication.Load(); service != nil {
		service.Each(func(n *replication.Node) { n.Recall(before) })
		if !slices.ContainsFunc(b.node.Disks(), func(d engine.DiskStatus) bool { return d.Err != nil }) {
			r.uncertain.Clear() // in a cluster, a log has no records before the metadata knows of it
		}
	}
	r.reopenOffline()
	r.publish(r.broker.Image()) // wakes those who wait for the logs
	return nil
}

func (b *Broker) restartLogs(ctx context.Context, command meta.RestartLogs) error {
	for {
		result, err := b.node.ProposeWithin(ctx, repairer.TombstoneProposalTimeout, command)
		if err == nil {
			return b.node.AwaitIndex(ctx, result.(meta.Applied).Index)
		}
		if ctx.Err() != nil || errors.Is(err, meta.ErrStaleBroker) || errors.Is(err, meta.ErrEpochsExhausted) {
			return err
		}
		b.node.LimitedLogger.Warn("cannot record the recovery of a disk in the metadata; retrying", "error", err)
		pacing.Sleep(ctx, restartLogsRetry)
	}
}

// YieldDisk passes the leaderships of a disk's working logs to other replicas, as far as those catch up within a few
// seconds. Suspending the disk then costs them no acks=1 record.
func (b *Broker) YieldDisk(ctx context.Context, index int) {
	var items []rpc.HandoverItem
	for topic, p := range b.node.Partitions() {
		log := topic.LocalLog(p.ID)
		if log != nil && log.Disk() == index && p.Leader == b.options.NodeID && len(p.ISR) > 1 && log.State().Err == nil {
			items = append(items, rpc.HandoverItem{Topic: topic.ID, Partition: p.ID, LeaderEpoch: p.LeaderEpoch, Candidates: p.Replicas})
		}
	}
	if len(items) > 0 {
		_, _ = host{b}.HandOver(ctx, items) // the others fail over as after a crash
	}
}
