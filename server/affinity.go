package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ringlog/admin/doctor"
	"ringlog/admin/doctor/gather"
	"ringlog/engine"
	"ringlog/internal/base/affinity"
)

const affinitySetting = "ringlog.cpu.affinity"

// parseAffinity reads Config.CPUAffinity. cpus is empty for auto.
func parseAffinity(text string) (on bool, cpus affinity.Set, err error) {
	switch text {
	case "", "off":
		return false, nil, nil
	case "auto":
		return true, nil, nil
	}
	if cpus, err = affinity.ParseSet(text); err != nil {
		return false, nil, fmt.Errorf("%s: expected off, auto or a CPU list such as 2-5,8: %w", affinitySetting, err)
	}
	return true, cpus, nil
}

// placement is where the broker's threads and memory go.
type placement struct {
	affinity.Plan
	topology *affinity.Topology
	tails    []tailPart
	facts    *doctor.Placement
}

// Placement returns where a broker would run on this machine, for `ringlog doctor`. Defaults must be filled in.
// It is nil for an invalid configuration, a dedicated controller, or an unknown topology without CPU affinity.
func (c *Config) Placement(ctx context.Context) *doctor.Placement {
	r, err := c.resolve()
	if err != nil || r.isController() {
		return nil
	}
	_, facts, err := r.placeHere(ctx)
	if err != nil && r.pinned {
		return &doctor.Placement{Fault: err.Error()}
	}
	return facts
}

// placeHere plans for this machine, and checks that the kernel permits the plan.
func (r *resolved) placeHere(ctx context.Context) (*placement, *doctor.Placement, error) {
	topology, err := affinity.Current()
	if err != nil {
		return nil, nil, err
	}
	disks := make([]doctor.Device, len(r.LogDirs))
	var interfaces []doctor.Device
	if len(topology.Nodes) > 1 {
		for i, path := range r.LogDirs { // a disk that hangs has no location
			disks[i], _ = within(engine.SlowAfter, func() (doctor.Device, error) { return gather.DiskDevice(path), nil })
		}
		var hosts []string
		for _, e := range r.clientEndpoints() {
			if e.listen.everywhere() {
				hosts = append(hosts, e.advertised.host)
			} else {
				hosts = append(hosts, e.listen.host)
			}
		}
		interfaces = gather.NetworkDevices(ctx, hosts)
	}
	p, facts, err := r.place(topology, disks, interfaces)
	if p != nil {
		err = affinity.Probe(affinity.CPUs(p.Disks...).With(p.Loops...), p.boundNodes())
	}
	return p, facts, err
}

// place has no side effects. Without CPU affinity it returns only facts.
func (r *resolved) place(t *affinity.Topology, disks, interfaces []doctor.Device) (*placement, *doctor.Placement, error) {
	request := affinity.Request{CPUs: r.pinnedCPUs, ShardsPerDisk: r.Shards / len(disks)}
	if r.NetworkEngine == NetworkLoop && slices.ContainsFunc(r.clientEndpoints(), func(e *listenerConfig) bool { return !strings.HasSuffix(e.protocol, "SSL") }) {
		request.Loops = r.NetworkLoops
	}
	for _, d := range disks {
		request.Disks = append(request.Disks, d.Nodes)
	}
	for _, d := range interfaces {
		request.Network = request.Network.With(d.Nodes...)
	}
	plan, err := t.Plan(request)
	if err != nil {
		return nil, nil, err
	}
	served := func(d doctor.Device, cpus affinity.Set) doctor.Device {
		if d.Pinned = r.pinned && len(cpus) > 0; !d.Pinned {
			cpus = t.Allowed
		}
		d.LocalCPUs, d.ThreadNodes = t.CPUsOf(d.Nodes).String(), t.NodesOf(cpus)
		return d
	}
	facts := &doctor.Placement{Nodes: len(t.Nodes)}
	for i, d := range disks {
		if d.Name != "" {
			facts.Disks = append(facts.Disks, served(d, affinity.CPUs(plan.Disks[i])))
		}
	}
	for _, d := range interfaces {
		facts.Interfaces = append(facts.Interfaces, served(d, plan.Loops))
	}
	if !r.pinned {
		return nil, facts, nil
	}
	p := &placement{plan, t, r.budget.splitTail(slices.Concat(plan.Disks...)), facts}
	shards := affinity.CPUs(plan.Disks...)
	facts.ShardCPUs, facts.LoopCPUs = shards.String(), plan.Loops.String()
	facts.Crowded, facts.SharedTail, facts.Memoryless = plan.Crowded, len(p.tails[0].nodes) > 1, t.NodesOf(shards).Without(t.Memory)
	return p, facts, nil
}

// boundNodes returns the nodes of the shards' memory, or none where the kernel has no choice anyway.
func (p *placement) boundNodes() affinity.Set {
	if len(p.topology.Memory) == 1 {
		return nil
	}
	return p.topology.MemoryOf(affinity.CPUs(p.Disks...))
}

// apply binds the untouched pools to their nodes, and tells the engine where each shard goes.
func (p *placement) apply(pools pools, disks []engine.DiskOptions, bind func([]byte, affinity.Set) error) error {
	for i, shards := range p.Disks {
		for _, shard := range shards {
			part := slices.IndexFunc(p.tails, func(t tailPart) bool { return t.nodes.Has(shard.Memory) })
			disks[i].Affinity = append(disks[i].Affinity, engine.ShardAffinity{CPU: shard.CPU, Workers: shard.Workers, Tail: pools.tails[part]})
		}
	}
	nodes := p.boundNodes()
	if len(nodes) == 0 {
		return nil
	}
	err := cmp.Or(bind(pools.cold.Arena(), nodes), bind(pools.frames.Arena(), nodes.With(p.topology.MemoryOf(p.Loops)...)))
	for i, part := range p.tails {
		err = cmp.Or(err, bind(pools.tails[i].Arena(), part.nodes))
	}
	return err
}

// planAffinity rejects an affinity that cannot be applied, before startup creates a directory.
func (s *Server) planAffinity(ctx context.Context) (err error) {
	if !s.config.pinned {
		return nil
	}
	if s.placement, _, err = s.config.placeHere(ctx); err != nil {
		return fmt.Errorf("%s: %w", affinitySetting, err)
	}
	return nil
}

// logAffinity logs the plan, and the warnings that `ringlog doctor` has about it.
func (s *Server) logAffinity(backend string) {
	p := s.placement
	if p == nil {
		return
	}
	s.config.Logger.Info("CPU affinity is on", "shard_cpus", p.facts.ShardCPUs, "loop_cpus", cmp.Or(p.facts.LoopCPUs, "none"),
		"memory_nodes", p.topology.MemoryOf(affinity.CPUs(p.Disks...)).String())
	for _, f := range p.facts.Examine(backend) {
		if f.Level != doctor.OK {
			s.logSettingWarnings([]SettingWarning{{Setting: affinitySetting, Problem: f.Seen, Consequence: f.Why, Remedy: f.Do}})
		}
	}
}
