package doctor

import (
	"fmt"
	"slices"

	"ringlog/internal/base/affinity"
)

// Placement is where a broker's threads would run, and where its devices are. CPUs are lists such as "0-3,8".
type Placement struct {
	// Fault is why ringlog.cpu.affinity cannot be applied; then nothing else is set.
	Fault string `json:"fault,omitempty"`
	// Nodes is the number of NUMA nodes. With one, no devices are listed.
	Nodes      int      `json:"nodes,omitempty"`
	Disks      []Device `json:"disks,omitempty"`
	Interfaces []Device `json:"interfaces,omitempty"`

	// The rest is set only with CPU affinity.
	ShardCPUs  string `json:"shard_cpus,omitempty"`
	LoopCPUs   string `json:"loop_cpus,omitempty"`
	Crowded    bool   `json:"crowded,omitempty"`     // there are more shards and loops than CPUs
	SharedTail bool   `json:"shared_tail,omitempty"` // the tail cache is too small for a part on each node
	Memoryless []int  `json:"memoryless,omitempty"`  // nodes with shards and without usable memory
}

// Device is a disk or a network interface.
type Device struct {
	Name string `json:"name"`
	// Nodes are the NUMA nodes of its hardware, or empty if unknown. LocalCPUs are their CPUs.
	Nodes     []int  `json:"nodes,omitempty"`
	LocalCPUs string `json:"local_cpus,omitempty"`
	// ThreadNodes are where the threads that serve it may run, and Pinned says whether they are pinned.
	ThreadNodes []int `json:"thread_nodes,omitempty"`
	Pinned      bool  `json:"pinned,omitempty"`
}

func examinePlacement(f *Facts, l *list) {
	if f.Placement != nil {
		*l = append(*l, f.Placement.Examine(f.Ring.Backend)...)
	}
}

// Examine judges the placement alone. backend is Ring.Backend.
func (p *Placement) Examine(backend string) []Finding {
	var l list
	p.examineAffinity(backend, &l)
	p.examineNodes(&l)
	return l
}

func (p *Placement) examineAffinity(backend string, l *list) {
	const check = "cpu-affinity"
	if p.Fault != "" {
		l.fail(check, p.Fault, "the broker does not start", "correct that, or set ringlog.cpu.affinity to off")
	}
	if p.ShardCPUs == "" {
		return
	}
	seen := "shards on CPU " + p.ShardCPUs + ", event loops on CPU " + p.LoopCPUs
	if p.LoopCPUs == "" {
		seen = "shards on CPU " + p.ShardCPUs + "; no listener uses event loops"
	}
	if p.Crowded {
		l.warn(check, seen, "there are more shards and event loops than CPUs, and a pinned shard cannot leave a busy CPU",
			"lower shards and ringlog.network.loops, or give ringlog.cpu.affinity more CPUs")
	} else {
		l.ok(check, "%s", seen)
	}
	if backend == "portable" {
		l.warn(check, "shards are pinned, but the threads of the portable disk backend are not", "each wake-up of a pinned shard costs two more thread switches",
			"enable io_uring, or set ringlog.cpu.affinity to off")
	}
	if p.SharedTail {
		l.warn(check, "the tail cache has less than 256 MiB for a NUMA node with shards", "the cache is interleaved across the nodes instead of local to each shard",
			"raise memory, or list the CPUs of fewer nodes in ringlog.cpu.affinity")
	}
	if len(p.Memoryless) > 0 {
		l.warn(check, fmt.Sprintf("NUMA node %s has shards, but no memory that the broker may use", affinity.Set(p.Memoryless)), "those shards use the memory of the nearest node",
			"list CPUs of other nodes in ringlog.cpu.affinity, or add the node to cpuset.mems")
	}
}

const remoteCost = "data crosses the link between NUMA nodes, which adds latency and limits throughput"

func (p *Placement) examineNodes(l *list) {
	for _, d := range p.Disks {
		d.examine("disk", "its shards", d.Nodes, l)
	}
	disks, network := nodesOf(p.Disks), nodesOf(p.Interfaces)
	for _, d := range p.Interfaces {
		d.examine("network interface", "the network threads", network, l) // all interfaces share the loops
	}
	unknown := slices.ContainsFunc(slices.Concat(p.Disks, p.Interfaces), func(d Device) bool { return len(d.Nodes) == 0 })
	if p.ShardCPUs != "" && !unknown && len(disks) > 0 && len(network) > 0 && len(disks.Within(network)) == 0 {
		l.warn("numa", fmt.Sprintf("the network is on NUMA node %s, and the disks are on node %s", network, disks), remoteCost,
			fmt.Sprintf("listen on an interface of node %s, or move the network card to one of its PCIe slots", disks))
	}
}

func nodesOf(devices []Device) (nodes affinity.Set) {
	for _, d := range devices {
		nodes = nodes.With(d.Nodes...)
	}
	return nodes
}

// examine warns if no thread can run on the device's nodes, or if one is pinned outside the expected nodes.
func (d Device) examine(kind, threads string, expected affinity.Set, l *list) {
	const check = "numa"
	running := affinity.Set(d.ThreadNodes)
	seen := fmt.Sprintf("%s %s is on NUMA node %s, and %s run on node %s", kind, d.Name, affinity.Set(d.Nodes), threads, running)
	allRemote, someRemote := len(running.Within(d.Nodes)) == 0, len(running.Without(expected)) > 0
	switch {
	case len(d.Nodes) == 0:
		l.ok(check, "%s %s reports no NUMA node", kind, d.Name)
	case d.LocalCPUs == "":
		l.ok(check, "%s; the device's node has no CPUs", seen)
	case d.Pinned && (allRemote || someRemote):
		l.warn(check, seen, remoteCost, "choose CPUs from "+d.LocalCPUs+" in ringlog.cpu.affinity and the cpuset, or lower shards and ringlog.network.loops to fit their cores")
	case allRemote:
		l.warn(check, seen, remoteCost, "allow the broker CPUs from "+d.LocalCPUs+" (cpuset, taskset or systemd's CPUAffinity)")
	case someRemote:
		l.ok(check, "%s (not pinned: see ringlog.cpu.affinity)", seen)
	default:
		l.ok(check, "%s", seen)
	}
}
