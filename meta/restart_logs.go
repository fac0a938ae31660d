package meta

import (
	"fmt"
	"math"
	"slices"
)

// RestartLogs does for some logs of a running broker what StartBroker does for all of them after a crash. The broker has
// recovered them from a disk that had failed, so they may be shorter than before, and uses them only after this command.
// Logs that the broker no longer has are ignored. Its result is an Applied.
type RestartLogs struct {
	Broker      int32
	BrokerEpoch int64
	Logs        []LogID
	// LogsEpochMax is the highest leader epoch in these logs, or -1.
	LogsEpochMax int32
	// Unsynced are their topics that acknowledge before fsync.
	Unsynced []TopicID
}

const kindRestartLogs commandKind = 130

func (RestartLogs) kind() commandKind { return kindRestartLogs }

func (command RestartLogs) apply(c *change) (Result, error) {
	if b, ok := c.next.Broker(command.Broker); !ok || b.Epoch != command.BrokerEpoch {
		return nil, fmt.Errorf("%w: broker %d is not at %d", ErrStaleBroker, command.Broker, command.BrokerEpoch)
	}
	logs := slices.SortedFunc(slices.Values(command.Logs), orderLogIDs)
	restarted := func(p Partition) bool {
		log, hosted := p.Log(command.Broker)
		_, listed := slices.BinarySearchFunc(logs, log.ID, orderLogIDs)
		return hosted && listed
	}
	if !c.next.Clustered() {
		return command.grantEpochs(c, restarted)
	}
	unsynced := topicSet(command.Unsynced)
	c.updateHosted(command.Broker, func(t *Topic, p *Partition) {
		if restarted(*p) {
			c.next.restartReplica(p, command.Broker, command.LogsEpochMax, unsynced[t.ID])
			p.PartitionEpoch++ // voids the ISR changes and verdicts that count on the former log
		}
	})
	return c.applied(), nil
}

// grantEpochs gives the restarted logs of a standalone broker a leader epoch that they have not used.
func (command RestartLogs) grantEpochs(c *change, restarted func(Partition) bool) (Result, error) {
	var changed []*Topic
	for _, topic := range c.next.topics {
		if !slices.ContainsFunc(topic.Partitions, restarted) {
			continue
		}
		next := *topic
		next.Partitions = slices.Clone(topic.Partitions)
		for i, p := range topic.Partitions {
			if !restarted(p) {
				continue
			}
			used := max(p.LeaderEpoch, command.LogsEpochMax)
			if used == math.MaxInt32 {
				return nil, fmt.Errorf("%w: broker %d has a log or a partition at epoch %d", ErrEpochsExhausted, command.Broker, used)
			}
			next.Partitions[i].LeaderEpoch = used + 1
		}
		changed = append(changed, &next)
	}
	topics := c.editTopics()
	for _, topic := range changed {
		topics.put(topic)
	}
	topics.done()
	return c.applied(), nil
}

func (command RestartLogs) encode(e *encoder) {
	e.signed(int64(command.Broker))
	e.signed(command.BrokerEpoch)
	e.logIDs(command.Logs)
	e.signed(int64(command.LogsEpochMax))
	encodeList(e, command.Unsynced, func(id TopicID) { e.id(id) })
}

func decodeRestartLogs(d *decoder) Command {
	return RestartLogs{
		Broker: d.int32(), BrokerEpoch: d.signed(), Logs: d.logIDs(), LogsEpochMax: d.int32(),
		Unsynced: decodeList(d, func() TopicID { return d.id() }),
	}
}
