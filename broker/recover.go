package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
)

// RecoveredLogs is what Recover found, for meta.StartBroker.
type RecoveredLogs struct {
	// EpochMax is the highest leader epoch in the logs, -1 when there is none: the controller
	// grants this start of the broker one above it, so that records written after a restart never reuse a stored epoch.
	EpochMax int32
	// Unmade are the logs that may never have been made and could not be made now either.
	Unmade []meta.LogID
}

// Recover opens the logs of image that are here, and makes those that the broker stopped
// before it had made: from the epoch that it gets next on, a log that is missing is lost.
// Call it before Start. A log that cannot be opened is left to Start, which takes it offline,
// and its epochs do not count: they were granted by the metadata log, which knows them.
func (b *Broker) Recover(ctx context.Context, image *meta.Image) (found RecoveredLogs, err error) {
	var mu sync.Mutex
	found.EpochMax = -1
	b.producers.begin(image)
	var group errgroup.Group
	group.SetLimit(logOpensParallel)
	defaults := b.reconciler.startupDefaults(image)
	b.applyDiskSettings(defaults)
	for topic := range image.Topics() {
		topicConfig := defaults.Topic(topic)
		config := node.LogConfig(&topicConfig)
		for i := range topic.Partitions {
			partition := &topic.Partitions[i]
			if !b.node.Hosts(partition) {
				continue
			}
			group.Go(func() error {
				epoch, err := b.recoverLog(ctx, topic, partition, config)
				switch {
				case ctx.Err() != nil:
					return context.Cause(ctx)
				case errors.Is(err, engine.ErrUnknownLog):
					if !b.mayBeOnMissingDisk(b.node.LogID(partition)) {
						return nil // lost, which Start says
					}
				case err != nil:
					b.reconciler.foundOffline(topic, partition, err)
				}
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					found.EpochMax = max(found.EpochMax, epoch)
				} else if log, _ := partition.Log(b.options.NodeID); !log.Made && !b.assumesMade() {
					found.Unmade = append(found.Unmade, log.ID)
				}
				return nil
			})
		}
	}
	if err := group.Wait(); err != nil {
		return RecoveredLogs{EpochMax: -1}, fmt.Errorf("broker: opening logs: %w", err)
	}
	return found, nil
}

// assumesMade reports whether Recover must take every log for created. In a cluster a log gets no record before the
// metadata knows that it exists.
func (b *Broker) assumesMade() bool { return b.options.DiskLost && b.options.Cluster == nil }

// mayBeOnMissingDisk reports whether a disk is offline and the log is on none of those that could be read.
func (b *Broker) mayBeOnMissingDisk(id engine.LogID) bool {
	_, found := b.node.PlacedOn(id)
	return b.options.DiskMissing && b.node.RealEngine != nil && !found
}

// recoverLog opens or makes one log and returns the highest epoch in it.
func (b *Broker) recoverLog(ctx context.Context, topic *meta.Topic, partition *meta.Partition, config engine.LogConfig) (int32, error) {
	id, spec := b.node.LogID(partition), b.logSpec(topic, partition, config)
	if log, _ := partition.Log(b.options.NodeID); !log.Made && (b.assumesMade() || b.mayBeOnMissingDisk(id)) {
		b.reconciler.uncertain.Store(id, true)
	}
	if _, err := b.openOrMake(ctx, partition, spec); err != nil {
		return -1, err
	}
	status, err := b.engine.Status(ctx, id)
	return status.Epoch, err
}
