package meta

import "slices"

// RackName returns the broker's rack, or "".
func (b *Broker) RackName() string {
	if b.Rack == nil {
		return ""
	}
	return *b.Rack
}

// alternateRacks orders brokers so that neighbors are in different racks where possible.
func alternateRacks(brokers []*Broker) (ring []*Broker) {
	byRack := make(map[string][]*Broker)
	for _, b := range brokers {
		byRack[b.RackName()] = append(byRack[b.RackName()], b)
	}
	racks := sortedKeys(byRack)
	for n := 0; len(ring) < len(brokers); n++ {
		for _, rack := range racks {
			if n < len(byRack[rack]) {
				ring = append(ring, byRack[rack][n])
			}
		}
	}
	return ring
}

// spread chooses the replicas of a partition in a cluster. Each follower is the next broker on the ring whose rack
// has the fewest replicas so far. Fenced and cut-off brokers are used only where the racks or the number of replicas require it.
func (p *placement) spread(replicas []int32, number uint64) {
	size := uint64(len(p.ring))
	leaders := p.ring
	if len(p.alive) > 0 && len(replicas) < len(p.ring) {
		leaders = p.alive
	}
	chosen := []*Broker{leaders[number%uint64(len(leaders))]}
	first := uint64(slices.Index(p.ring, chosen[0]))
	for len(chosen) < len(replicas) {
		var best *Broker
		for step := range size - 1 {
			b := p.ring[(first+1+(number/size+step)%(size-1))%size]
			if !slices.Contains(chosen, b) && (best == nil || p.cost(b, chosen) < p.cost(best, chosen)) {
				best = b
			}
		}
		chosen = append(chosen, best)
	}
	for n, b := range chosen {
		replicas[n] = b.ID
	}
}

func (p *placement) avoids(b *Broker) bool { return b.Fenced || p.cutOff[b.ID] }

func (p *placement) cost(b *Broker, chosen []*Broker) (cost int) {
	for _, other := range chosen {
		if other.RackName() == b.RackName() {
			cost += 2
		}
	}
	if p.avoids(b) {
		cost++
	}
	return cost
}
