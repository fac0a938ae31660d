package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
)

// UnlistedLogs returns the logs that this broker found at startup and that the metadata does not list, in no order. A
// log that is being created, moved or deleted is listed.
func (b *Broker) UnlistedLogs() (ids []meta.LogID) {
	for id := range b.node.Orphans(b.Image()) {
		ids = append(ids, meta.LogID(id))
	}
	return ids
}

// RemoveUnlistedLogs deletes those of the logs that are unlisted, and returns them.
func (b *Broker) RemoveUnlistedLogs(ctx context.Context, ids []meta.LogID) (removed []meta.LogID, err error) {
	defer b.repair.Salvage.Release(ids...)()
	unlisted := b.node.Orphans(b.Image())
	for _, id := range ids {
		if !unlisted[engine.LogID(id)] {
			continue
		}
		if err := b.engine.Remove(ctx, engine.LogID(id)); err != nil { // fails if an adoption has opened it meanwhile
			return removed, fmt.Errorf("removing log %s: %w", id, err)
		}
		b.log.Warn("an unlisted log was removed on request", "id", id)
		removed = append(removed, id)
	}
	return removed, nil
}

// ErrAdoptedNotReady means that AdoptLogs has created the topic, but a log is offline or did not open in time.
var ErrAdoptedNotReady = errors.New("broker: the logs were adopted, but some are not ready")

// AdoptedLog is the unlisted log from which a partition starts.
type AdoptedLog struct {
	Broker    int32
	ID        meta.LogID
	LastEpoch int32
}

// AdoptLogs creates a topic with the default replication factor, as far as brokers are available. Partitions without an
// entry in logs start empty.
func (b *Broker) AdoptLogs(ctx context.Context, name string, partitions int32, logs map[int32]AdoptedLog, configs map[string]string) error {
	image := b.Image()
	topic, err := b.newTopic(&TopicSpec{Name: name, Partitions: partitions, ReplicationFactor: -1, Configs: configs})
	if err != nil {
		return err
	}
	brokers := slices.DeleteFunc(node.Unfenced(image), image.Cordoned)
	if len(brokers) == 0 {
		return fmt.Errorf("%w: every broker is down or cordoned", meta.ErrInvalidReplicaAssignment)
	}
	command := meta.AdoptLogs{Topic: meta.NewTopic{Name: name, ID: topic.ID, LogIDs: topic.LogIDs, Configs: configs}}
	for n := range int(partitions) {
		log, found := logs[int32(n)]
		if !found {
			log = AdoptedLog{brokers[n%len(brokers)], topic.LogIDs[n], -1}
		}
		replicas := []int32{log.Broker}
		for i := range brokers {
			if next := brokers[(n+i)%len(brokers)]; next != log.Broker && len(replicas) < int(topic.ReplicationFactor) {
				replicas = append(replicas, next)
			}
		}
		command.Topic.LogIDs[n] = log.ID
		command.Topic.Replicas, command.LastEpochs = append(command.Topic.Replicas, replicas), append(command.LastEpochs, log.LastEpoch)
	}
	result, err := b.options.Controller.Propose(ctx, command)
	if err != nil {
		return err
	}
	made := result.(meta.CreateTopicsResult)
	b.log.Warn("unlisted logs were adopted", "topic", name, "logs", len(logs))
	if err := b.awaitUsable(ctx, made.Index, []*meta.Topic{made.Topics[0].Topic})[0]; err != nil {
		return fmt.Errorf("%w: %w", ErrAdoptedNotReady, err)
	}
	return nil
}
