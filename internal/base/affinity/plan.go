package affinity

import (
	"fmt"
	"slices"
)

// Request describes the threads to place. An empty set of nodes means that a device's location is unknown.
type Request struct {
	CPUs          Set   // for shards and loops; empty is all allowed CPUs
	Disks         []Set // the nodes of each disk
	ShardsPerDisk int
	Network       Set // the nodes of the network interfaces
	Loops         int
}

// Shard is the place of one shard.
type Shard struct {
	CPU    int
	Memory int // node
	// Workers are the CPUs of its io_uring workers. They exclude CPU unless there is no other: a worker inherits the
	// affinity that its shard asked for, and newer kernels intersect the two masks whenever they overlap.
	Workers Set
}

// Plan says where threads run.
type Plan struct {
	Disks [][]Shard
	// Loops are shared by the event loops of all listeners, since any listener may be the busy one.
	Loops Set
	// Crowded says that there are more shards and loops than CPUs.
	Crowded bool
}

// CPUs returns the CPUs of shards.
func CPUs(shards ...[]Shard) (cpus Set) {
	for _, shard := range slices.Concat(shards...) {
		cpus = cpus.With(shard.CPU)
	}
	return cpus
}

// Plan places the shards, and then the loops. It depends on t and r alone.
func (t *Topology) Plan(r Request) (Plan, error) {
	if missing := r.CPUs.Without(t.Online); len(missing) > 0 {
		return Plan{}, fmt.Errorf("CPU %s is offline or does not exist: choose from %s", missing, t.Allowed)
	}
	if denied := r.CPUs.Without(t.Allowed); len(denied) > 0 {
		return Plan{}, fmt.Errorf("CPU %s is outside this process's cpuset or affinity mask: choose from %s", denied, t.Allowed)
	}
	p := planner{t, firstNonEmpty(r.CPUs, t.Allowed), map[int]int{}, map[int]int{}, map[int]int{}}
	plan := Plan{Disks: make([][]Shard, len(r.Disks)), Crowded: len(r.Disks)*r.ShardsPerDisk+r.Loops > len(p.cpus)}
	for _, located := range []bool{true, false} { // a disk without a location must not take another's local cores
		for range r.ShardsPerDisk {
			for i, nodes := range r.Disks {
				if located == (len(nodes) > 0) {
					cpu := p.take(nodes)
					plan.Disks[i] = append(plan.Disks[i], Shard{CPU: cpu, Memory: t.MemoryOf(Set{cpu})[0]})
				}
			}
		}
	}
	for range r.Loops {
		plan.Loops = plan.Loops.With(p.take(r.Network))
	}
	if plan.Crowded && r.Loops > 0 {
		plan.Loops = p.cpus // the kernel knows which shard is idle
	}
	free := t.Allowed.Without(CPUs(plan.Disks...))
	for _, shards := range plan.Disks {
		for i := range shards {
			own := Set{shards[i].CPU}
			shards[i].Workers = firstNonEmpty(free.Within(t.CPUsOf(t.NodesOf(own))), free, t.Allowed.Without(own), own)
		}
	}
	return plan, nil
}

// planner counts the threads that have been placed.
type planner struct {
	topology              *Topology
	cpus                  Set
	onCPU, onCore, onNode map[int]int
}

// take returns the best CPU for one more thread, whose device is on the given nodes.
func (p *planner) take(device Set) int {
	t := p.topology
	rank := func(cpu int) []int {
		node := t.node[cpu]
		_, toDevice := t.nearest(node, device)
		_, toMemory := t.nearest(node, t.Memory)
		// High cores come first, because CPU 0 tends to get the interrupts and housekeeping.
		return []int{p.onCPU[cpu], p.onCore[t.core[cpu]], toDevice, toMemory, p.onNode[node], -t.core[cpu]}
	}
	cpu := slices.MinFunc(p.cpus, func(a, b int) int { return slices.Compare(rank(a), rank(b)) })
	p.onCPU[cpu]++
	p.onCore[t.core[cpu]]++
	p.onNode[t.node[cpu]]++
	return cpu
}
