package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// IntendedFactorConfig is stored with a topic that got fewer replicas than its default only because brokers were
// missing. Clients can neither set nor see it. It needs FeatureReplicaGrowth.
const IntendedFactorConfig = "ringlog.intended.replication.factor"

// IntendedFactor returns the number of replicas that the topic grows to as brokers join, or 0.
func (t *Topic) IntendedFactor() int {
	text, set := t.Configs[IntendedFactorConfig]
	if !set {
		return 0
	}
	factor, _ := strconv.Atoi(text)
	return min(factor, ReplicationFactorMax)
}

// Intend makes a new topic grow to a larger replication factor.
func (t *NewTopic) Intend(factor int16) {
	configs := map[string]string{IntendedFactorConfig: strconv.Itoa(int(factor))}
	maps.Copy(configs, t.Configs)
	t.Configs = configs
}

func withoutIntendedFactor(configs map[string]string) map[string]string {
	configs = maps.Clone(configs)
	delete(configs, IntendedFactorConfig)
	return configs
}

// GrowReplicas starts reassignments that append replicas to partitions below their topic's intended factor. Its result
// is an Applied with one error per partition. It never overrides what an operator has done since it was planned.
type GrowReplicas struct {
	Partitions []Reassignment
}

const kindGrowReplicas commandKind = 114

func (GrowReplicas) kind() commandKind { return kindGrowReplicas }

func (command GrowReplicas) apply(c *change) (Result, error) {
	return updateEach(c, command.Partitions, func(r Reassignment, p *Partition) error {
		topic, _ := c.next.TopicByID(r.Topic)
		if have := len(p.Replicas); p.Reassigning() || len(r.Replicas) <= have || len(r.Replicas) > topic.IntendedFactor() || !slices.Equal(r.Replicas[:have], p.Replicas) {
			return fmt.Errorf("%w: %s-%d cannot grow to %v", ErrStalePartition, topic.Name, p.ID, r.Replicas)
		}
		return c.reassign(r, p)
	})
}

func (command GrowReplicas) encode(e *encoder) { encodeList(e, command.Partitions, e.reassignment) }

func decodeGrowReplicas(d *decoder) Command {
	return GrowReplicas{Partitions: decodeList(d, d.reassignment)}
}

// endReplicaGrowth forgets the intended factor of each topic in which an operator has changed a partition's number of
// replicas to less than that. errs are the outcomes of the command, which was applied to before.
func (c *change) endReplicaGrowth(before *Image, command ReassignPartitions, errs []error) {
	topics := c.editTopics()
	ended := map[TopicID]bool{}
	for n, r := range command.Partitions {
		if errs[n] != nil || ended[r.Topic] {
			continue
		}
		old, _ := before.TopicByID(r.Topic)
		topic := *topics.get(r.Topic)
		if count := len(topic.Partitions[r.Partition].Assigned()); count < topic.IntendedFactor() && count != len(old.Partitions[r.Partition].Assigned()) {
			ended[r.Topic], topic.Configs = true, withoutIntendedFactor(topic.Configs)
			c.delta.TopicsChanged = slices.DeleteFunc(c.delta.TopicsChanged, func(t *Topic) bool { return t.ID == r.Topic })
			topics.put(&topic)
		}
	}
	topics.done()
}

// PlanReplicaGrowth returns the next additions, such that at most copyingMax partitions are being copied at once. It
// also counts the partitions that could have more replicas and are not being copied yet, including the planned ones.
// A new replica goes to the rack with the fewest replicas of the partition, and there to the broker with the fewest of all.
func (i *Image) PlanReplicaGrowth(copyingMax int) (command GrowReplicas, short int) {
	growing := slices.DeleteFunc(slices.Clone(i.topics), func(t *Topic) bool { return t.IntendedFactor() == 0 })
	if len(growing) == 0 {
		return command, 0
	}
	for _, topic := range growing {
		for n := range topic.Partitions {
			// A copy that waits for a broker or a leader takes no bandwidth, and must not hold up the others.
			if p := &topic.Partitions[n]; p.Leader != NoLeader && slices.ContainsFunc(except(p.Adding(), p.ISR...), i.Alive) {
				copyingMax--
			}
		}
	}
	placing := (&change{next: i}).newPlacement()
	for _, topic := range growing {
		factor := topic.IntendedFactor()
		for n := range topic.Partitions {
			p := &topic.Partitions[n]
			if len(p.Replicas) >= factor || p.Reassigning() || p.Leader == NoLeader || i.nextReplica(placing, p.Replicas) == nil {
				continue
			}
			if short++; len(command.Partitions) >= copyingMax {
				continue
			}
			replicas := slices.Clone(p.Replicas)
			for b := i.nextReplica(placing, replicas); b != nil && len(replicas) < factor; b = i.nextReplica(placing, replicas) {
				replicas = append(replicas, b.ID)
				placing.held[b.ID]++
			}
			command.Partitions = append(command.Partitions, Reassignment{Topic: topic.ID, Partition: p.ID, Replicas: replicas})
		}
	}
	return command, short
}

// nextReplica returns the best live broker for one more replica, or nil.
func (i *Image) nextReplica(placing *placement, replicas []int32) (best *Broker) {
	var chosen []*Broker
	for _, id := range replicas {
		if b, ok := i.Broker(id); ok {
			chosen = append(chosen, b)
		}
	}
	for _, b := range placing.alive {
		if slices.Contains(replicas, b.ID) || placing.held[b.ID] >= PartitionsPerBrokerMax {
			continue
		}
		if best == nil || cmp.Or(placing.cost(b, chosen)-placing.cost(best, chosen), placing.held[b.ID]-placing.held[best.ID]) < 0 {
			best = b
		}
	}
	return best
}
