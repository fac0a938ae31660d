// Package rebalance plans replica moves and runs them through Kafka's admin APIs. The state of a move lives in the
// cluster, so a plan made after an interruption continues the previous one.
//
// This package is implementation, and can change in any release.
package rebalance

import (
	"cmp"
	"fmt"
	"slices"
)

// broker is a registered broker.
type broker struct {
	ID       int32
	Rack     string
	Down     bool
	Cordoned bool
}

// Partition is a partition's placement.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"` // differs from From while a move is planned or running
	Bytes     int64   `json:"bytes"`

	offline bool
	growth  float64 // bytes per second
}

// String returns topic-partition.
func (p *Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func (p *Partition) added() []int32 { return except(p.To, p.From...) }

func except(list []int32, drop ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(drop, id) })
}

// Goal says what a plan is to achieve.
type Goal struct {
	// Evacuate, if set, lists brokers to empty. Nothing else moves then.
	Evacuate []int32
	// Replicas, if positive, is the new replication factor.
	Replicas int
	// Topics, if set, limits the plan to them.
	Topics []string
}

// load counts replicas or leaders per broker. Partitions of one topic tend to be alike, so spreading each topic
// evenly also spreads bytes and traffic.
type load struct {
	total  map[int32]int
	topics map[string]map[int32]int
}

func newLoad() load { return load{map[int32]int{}, map[string]map[int32]int{}} }

func (l load) add(topic string, delta int, brokers ...int32) {
	if l.topics[topic] == nil {
		l.topics[topic] = map[int32]int{}
	}
	for _, id := range brokers {
		l.total[id] += delta
		l.topics[topic][id] += delta
	}
}

func (l load) compare(topic string, a, b int32) int {
	return cmp.Or(l.topics[topic][a]-l.topics[topic][b], l.total[a]-l.total[b])
}

type planner struct {
	racks             map[int32]string
	open              []int32 // brokers that can take replicas
	replicas, leaders load
}

// place sets To in the partitions.
func place(brokers []broker, partitions []*Partition, goal Goal) error {
	pl := planner{racks: map[int32]string{}, replicas: newLoad(), leaders: newLoad()}
	for _, b := range brokers {
		if pl.racks[b.ID] = b.Rack; !b.Down && !b.Cordoned && !slices.Contains(goal.Evacuate, b.ID) {
			pl.open = append(pl.open, b.ID)
		}
	}
	var selected []*Partition
	for _, p := range partitions {
		if pl.count(p, 1); len(goal.Topics) == 0 || slices.Contains(goal.Topics, p.Topic) {
			selected = append(selected, p)
		}
	}
	for _, p := range selected {
		if err := pl.resize(p, goal); err != nil {
			return err
		}
	}
	if goal.Evacuate == nil {
		pl.improve(selected, pl.spreadReplicas)
		pl.improve(selected, pl.spreadLeader)
	}
	return nil
}

func (pl *planner) count(p *Partition, delta int) {
	pl.replicas.add(p.Topic, delta, p.To...)
	pl.leaders.add(p.Topic, delta, p.To[0])
}

// improve applies step, which sees the load of the other partitions, until nothing changes. Each change is a strict
// improvement, so this ends.
func (pl *planner) improve(partitions []*Partition, step func(*Partition)) {
	for changed := true; changed; {
		changed = false
		for _, p := range partitions {
			if before := slices.Clone(p.To); !p.offline {
				pl.count(p, -1)
				step(p)
				pl.count(p, 1)
				changed = changed || !slices.Equal(before, p.To)
			}
		}
	}
}

// best returns the first of the candidates that best complement the other replicas: by rack, then by load.
func (pl *planner) best(topic string, candidates, others []int32) int32 {
	racks := map[string]int{}
	for _, id := range others {
		racks[pl.racks[id]]++
	}
	return slices.MinFunc(candidates, func(a, b int32) int {
		return cmp.Or(racks[pl.racks[a]]-racks[pl.racks[b]], pl.replicas.compare(topic, a, b))
	})
}

// resize takes a partition off evacuated brokers and gives it the wanted number of replicas.
func (pl *planner) resize(p *Partition, goal Goal) error {
	want, to := cmp.Or(goal.Replicas, len(p.To)), except(p.To, goal.Evacuate...)
	if p.offline && (want != len(p.To) || want != len(to)) {
		return fmt.Errorf("partition %s is offline, and its last copy may be on broker(s) %v: restore it or delete the topic first", p, p.From)
	}
	pl.count(p, -1)
	if len(to) > want {
		to = pl.shrink(p.Topic, to, want)
	}
	for len(to) < want {
		candidates := except(pl.open, to...)
		if len(candidates) == 0 {
			return fmt.Errorf("partition %s needs %d replicas, but only %d broker(s) could hold one: add a broker or lower the replication factor", p, want, len(to))
		}
		to = append(to, pl.best(p.Topic, candidates, to))
	}
	p.To = to
	pl.count(p, 1)
	return nil
}

// shrink chooses the replicas to keep, on running brokers if it can: a move waits until they are in sync.
func (pl *planner) shrink(topic string, replicas []int32, want int) []int32 {
	dropped := replicas
	for range want {
		candidates := except(dropped, except(dropped, pl.open...)...)
		if len(candidates) == 0 {
			candidates = dropped
		}
		dropped = except(dropped, pl.best(topic, candidates, except(replicas, dropped...)))
	}
	return except(replicas, dropped...)
}

func (pl *planner) spreadReplicas(p *Partition) {
	for i, id := range slices.Backward(p.To) {
		if slices.Contains(pl.open, id) {
			p.To[i] = pl.best(p.Topic, append([]int32{id}, except(pl.open, p.To...)...), except(p.To, id))
		}
	}
}

func (pl *planner) spreadLeader(p *Partition) {
	for i, id := range p.To {
		if slices.Contains(pl.open, id) && pl.leaders.compare(p.Topic, id, p.To[0]) < 0 {
			p.To[0], p.To[i] = id, p.To[0]
		}
	}
}
