package meta

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"ringlog/internal/base/planted"
)

// ReplicaLog identifies the log of one replica.
type ReplicaLog struct {
	ID LogID
	// Made is set once the broker has created the log. From then on a missing log is lost and must not be recreated.
	Made bool
	// Previous is the lost log that this one replaces, or zero. It gets its tombstone when the replica is back in sync.
	Previous LogID
	// PreviousSince is the Since of the Review that Previous was under, or 0.
	PreviousSince int32 `json:",omitempty"`
}

// Log returns the log of the replica on a broker, standalone or in a cluster.
func (p *Partition) Log(broker int32) (ReplicaLog, bool) {
	at := slices.Index(p.Replicas, broker)
	switch {
	case at < 0:
		return ReplicaLog{}, false
	case p.Logs == nil:
		return ReplicaLog{ID: p.LogID, Made: p.PartitionEpoch > 0}, true
	}
	return p.Logs[at], true
}

// replicaLogs returns a new slice with the log of each replica.
func (p *Partition) replicaLogs() []ReplicaLog {
	logs := make([]ReplicaLog, len(p.Replicas))
	for n, broker := range p.Replicas {
		logs[n], _ = p.Log(broker)
	}
	return logs
}

func (p *Partition) setLog(broker int32, log ReplicaLog) {
	p.Logs = p.replicaLogs()
	p.Logs[slices.Index(p.Replicas, broker)] = log
}

// newLog derives a log id that is unique to the partition, the broker and the command at index.
func (p *Partition) newLog(broker int32, index uint64) ReplicaLog {
	var e encoder
	e.id(p.LogID)
	e.signed(int64(broker))
	e.unsigned(index)
	sum := sha256.Sum256(e.dst)
	return ReplicaLog{ID: LogID(sum[:])}
}

// replaceLog gives a replica an empty log, which makes it ineligible to lead.
func (p *Partition) replaceLog(broker int32, index uint64) {
	old, _ := p.Log(broker)
	log := p.newLog(broker, index)
	if log.Previous, log.PreviousSince = old.Previous, old.PreviousSince; log.Previous == (LogID{}) {
		review, _ := p.Review(broker)
		log.Previous, log.PreviousSince = old.ID, review.Since
	}
	p.setLog(broker, log)
	p.ISR, p.ELR = except(p.ISR, broker), except(p.ELR, broker)
	p.Disputes = keep(p.Disputes, func(d Dispute) bool { return d.Broker != broker })
	p.Reviews = keep(p.Reviews, func(r Review) bool { return r.Broker != broker })
}

// droppedLogs returns tombstones for the logs that old has and now does not.
func droppedLogs(topic *Topic, old, now *Partition) (dropped []*Tombstone) {
	for _, broker := range old.Replicas {
		log, _ := old.Log(broker)
		kept, _ := now.Log(broker)
		for _, id := range []LogID{log.ID, log.Previous} {
			if id != (LogID{}) && id != kept.ID && (id != kept.Previous || planted.DropPreviousLog.On()) {
				dropped = append(dropped, &Tombstone{LogID: id, Label: fmt.Sprintf("%s-%d", topic.Name, old.ID), Brokers: []int32{broker}})
			}
		}
	}
	return dropped
}

// ReportLogs reports the state of logs of one broker. Its result is an Applied with one error per log.
type ReportLogs struct {
	Broker      int32
	BrokerEpoch int64
	Logs        []LogReport
}

// LogReport is one log of a ReportLogs.
type LogReport struct {
	Topic     TopicID
	Partition int32
	LogID     LogID
	State     LogState
}

// LogState is what a broker reports about a log. The numbers are stored.
type LogState uint8

// The states of a LogReport. The last two are rejected with ErrLastCopy if no other replica can take over.
const (
	LogMade       LogState = iota
	LogLost                // leaves the ISR and the ELR, and is replaced by a new log to refill
	LogUnwritable          // is intact, and leaves the ISR
)

func (command ReportLogs) apply(c *change) (Result, error) {
	if _, err := c.next.brokerAt(command.Broker, command.BrokerEpoch); err != nil {
		return nil, err
	}
	return updateEach(c, command.Logs, func(r LogReport, p *Partition) error {
		switch log, ok := p.Log(command.Broker); {
		case !ok || log.ID != r.LogID:
			return fmt.Errorf("%w: broker %d has no log %s", ErrStalePartition, command.Broker, r.LogID)
		case r.State == LogMade:
			log.Made = true
			p.setLog(command.Broker, log)
		case r.State == LogLost && !p.lastCopy(command.Broker):
			p.replaceLog(command.Broker, c.next.Index)
		case r.State == LogUnwritable && len(except(p.ISR, command.Broker)) > 0:
			p.leaveISR(command.Broker)
		default:
			return ErrLastCopy
		}
		return nil
	})
}

func (r LogReport) partition() (TopicID, int32) { return r.Topic, r.Partition }
