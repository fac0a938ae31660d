package affinity

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Sysfs is the root of a sysfs tree.
type Sysfs string

// System is the sysfs of this machine.
const System Sysfs = "/sys"

// Topology is a machine as one process may use it.
type Topology struct {
	Online  Set // CPUs
	Allowed Set // the online CPUs in the process's affinity mask
	Nodes   Set
	Memory  Set // the nodes that have memory which the process may use

	node      map[int]int // by CPU
	core      map[int]int // by CPU: its lowest SMT sibling
	distances map[[2]int]int
}

// Topology reads the tree for a process that is limited to cpus and to the memory of nodes. Empty nodes is no limit.
func (s Sysfs) Topology(cpus, nodes Set) (*Topology, error) {
	system := filepath.Join(string(s), "devices/system")
	t := &Topology{
		Online: readSet(system, "cpu/online"),
		Nodes:  firstNonEmpty(readSet(system, "node/online"), Set{0}), // a kernel without NUMA has no such directory
		node:   map[int]int{}, core: map[int]int{}, distances: map[[2]int]int{},
	}
	if t.Allowed = t.Online.Within(cpus); len(t.Allowed) == 0 {
		return nil, fmt.Errorf("cannot read the CPU topology: %s/cpu/online is missing or has none of the allowed CPUs (%s)", system, cpus)
	}
	memory := firstNonEmpty(readSet(system, "node/has_memory"), t.Nodes)
	t.Memory = firstNonEmpty(memory.Within(nodes), memory)
	for _, cpu := range t.Online {
		t.core[cpu] = readSet(system, fmt.Sprintf("cpu/cpu%d/topology/thread_siblings_list", cpu)).With(cpu)[0]
	}
	for _, node := range t.Nodes {
		directory := fmt.Sprintf("%s/node/node%d", system, node)
		for _, cpu := range readSet(directory, "cpulist") {
			t.node[cpu] = node
		}
		row := strings.Fields(readText(directory, "distance")) // a column for each online node
		for i := range min(len(row), len(t.Nodes)) {
			t.distances[[2]int{node, t.Nodes[i]}], _ = strconv.Atoi(row[i])
		}
	}
	return t, nil
}

// NodesOf returns the nodes of cpus.
func (t *Topology) NodesOf(cpus Set) (nodes Set) {
	for _, cpu := range cpus {
		nodes = nodes.With(t.node[cpu])
	}
	return nodes
}

// CPUsOf returns the online CPUs of nodes.
func (t *Topology) CPUsOf(nodes Set) (cpus Set) {
	for _, cpu := range t.Online {
		if nodes.Has(t.node[cpu]) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}

// MemoryOf returns the nodes with usable memory that are nearest to each of cpus.
func (t *Topology) MemoryOf(cpus Set) (nodes Set) {
	for _, node := range t.NodesOf(cpus) {
		nearest, _ := t.nearest(node, t.Memory)
		nodes = nodes.With(nearest)
	}
	return nodes
}

// nearest returns the closest of nodes. The distance is 0 if that is from itself, or if nodes is empty.
func (t *Topology) nearest(from int, nodes Set) (node, distance int) {
	if nodes.Has(from) {
		return from, 0
	}
	for i, to := range nodes {
		if d := max(t.distances[[2]int{from, to}], 1); i == 0 || d < distance {
			node, distance = to, d
		}
	}
	return node, distance
}

func readText(directory, name string) string {
	text, _ := os.ReadFile(filepath.Join(directory, name)) // attributes are optional
	return strings.TrimSpace(string(text))
}

// readSet returns an empty set for a file that is missing or empty, or has the kernel's -1 for "unknown".
func readSet(directory, name string) Set {
	set, _ := ParseSet(readText(directory, name))
	return set
}
