package meta

import (
	"fmt"
	"slices"
)

// AdoptLogs creates a topic from logs that exist on brokers and that the metadata does not list. The first replica of
// each partition has the log that Topic.LogIDs names. It leads, and the others copy it. The result is a
// CreateTopicsResult.
type AdoptLogs struct {
	// Topic must name its Replicas.
	Topic NewTopic
	// LastEpochs has the leader epoch of each log's last batch, or -1 for a partition that starts empty.
	LastEpochs []int32
}

const kindAdoptLogs commandKind = 108

func (AdoptLogs) kind() commandKind { return kindAdoptLogs }

// ListedLogs returns the logs that a partition or a tombstone names, on any broker.
func (i *Image) ListedLogs() map[LogID]bool {
	listed := make(map[LogID]bool, i.partitions)
	for _, p := range i.Partitions() {
		for _, log := range p.replicaLogs() {
			listed[log.ID], listed[log.Previous] = true, true
		}
	}
	for _, tombstone := range i.tombstones {
		listed[tombstone.LogID] = true
	}
	return listed
}

func (command AdoptLogs) check(image *Image) error {
	t := &command.Topic
	if len(t.Replicas) != len(t.LogIDs) || len(command.LastEpochs) != len(t.LogIDs) {
		return fmt.Errorf("%w: each adopted partition needs a log, replicas and an epoch", ErrInvalidRequest)
	}
	listed := image.ListedLogs()
	for n, id := range t.LogIDs {
		switch {
		case listed[id]:
			return fmt.Errorf("%w: log %s already belongs to a topic", ErrInvalidRequest, id)
		case command.LastEpochs[n] > epochMax:
			return fmt.Errorf("%w: log %s is at epoch %d", ErrEpochsExhausted, id, command.LastEpochs[n])
		case len(t.Replicas[n]) == 0 || !image.Alive(t.Replicas[n][0]):
			return fmt.Errorf("%w: the broker of log %s is down", ErrIneligibleReplica, id)
		}
		listed[id] = true
	}
	return nil
}

func (command AdoptLogs) apply(c *change) (Result, error) {
	if err := command.check(c.next); err != nil {
		return nil, err
	}
	result, err := c.createTopics(CreateTopics{Topics: []NewTopic{command.Topic}})
	if err != nil {
		return nil, err
	}
	created := result.(CreateTopicsResult).Topics[0]
	if created.Err != nil {
		return nil, created.Err
	}
	for n, epoch := range command.LastEpochs {
		p := &created.Topic.Partitions[n] // not published yet
		if epoch < 0 {
			continue
		}
		// The log counts as made, so that no broker replaces a missing one by an empty one.
		p.LeaderEpoch, p.PartitionEpoch = epoch+1, 1
		if c.next.Clustered() {
			p.ISR, p.ELR = slices.Clone(p.Replicas[:1]), nil
			p.setLog(p.Replicas[0], ReplicaLog{ID: p.LogID, Made: true})
		}
	}
	return result, nil
}

func (command AdoptLogs) encode(e *encoder) {
	t := &command.Topic
	e.text(t.Name)
	e.id(t.ID)
	e.logIDs(t.LogIDs)
	encodeList(e, t.Replicas, e.int32s)
	e.texts(t.Configs)
	e.int32s(command.LastEpochs)
}

func decodeAdoptLogs(d *decoder) Command {
	return AdoptLogs{NewTopic{Name: d.text(), ID: d.id(), LogIDs: d.logIDs(), Replicas: decodeList(d, d.int32s), Configs: d.texts()}, d.int32s()}
}
