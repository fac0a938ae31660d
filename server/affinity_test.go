package server

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/doctor"
	"ringlog/engine"
	"ringlog/internal/base/affinity"
	"ringlog/test/kit/sysfstest"
)

func TestImpossibleAffinityFailsStartup(t *testing.T) {
	for _, value := range []string{"yes", "3-1", "8191"} {
		config := testConfig(t, filepath.Join(t.TempDir(), "new"))
		config.CPUAffinity = value
		if _, err := Start(t.Context(), config); err == nil || !strings.Contains(err.Error(), affinitySetting) {
			t.Fatalf("%s: got %v", value, err)
		}
		if _, err := os.Stat(config.DataDir); err == nil {
			t.Errorf("%s: the directory was created", value)
		}
		if config.EnsureDefaults(); value == "8191" && doctor.Worst(config.Placement(t.Context()).Examine("")) != doctor.Error {
			t.Error("doctor finds no error")
		}
	}
}

// placementCase is a broker with three shards and a loop on a machine whose even CPUs are node 0.
type placementCase struct {
	setting, backend string
	allowed, mems    affinity.Set
	disk, network    int
	memory           int64
}

func (c placementCase) place(t *testing.T, tree affinity.Sysfs) (*placement, *doctor.Placement) {
	config := testConfig(t, t.TempDir())
	config.CPUAffinity, config.Shards, config.NetworkLoops, config.MemoryBytes = c.setting, 3, 1, cmp.Or(c.memory, 3<<30)
	config.EnsureDefaults()
	if c.allowed == nil {
		c.allowed, _ = affinity.ParseSet("0-15")
	}
	r, configErr := config.resolve()
	topology, err := tree.Topology(c.allowed, c.mems)
	if err != nil || configErr != nil {
		t.Fatal(err, configErr)
	}
	p, facts, err := r.place(topology, []doctor.Device{{Name: "md0", Nodes: []int{c.disk}}}, []doctor.Device{{Name: "bond0", Nodes: []int{c.network}}})
	if err != nil {
		t.Fatal(err)
	}
	return p, facts
}

func TestDoctorJudgesPlacement(t *testing.T) {
	tree := sysfstest.Tree(t, "dell-r710")
	for _, row := range []struct {
		placementCase
		want string
	}{
		{placementCase{setting: "auto"}, ""},
		{placementCase{network: 1}, ""},
		{placementCase{allowed: affinity.Set{1, 3}}, "allow the broker CPUs from 0,2,4,"},
		{placementCase{setting: "0-3"}, "md0 is on NUMA node 0, and its shards run on node 0-1; choose CPUs from 0,2,4,"},
		{placementCase{setting: "0-4"}, "bond0 is on NUMA node 0, and the network threads run on node 1"},
		{placementCase{setting: "auto", network: 1}, "the network is on NUMA node 1, and the disks are on node 0"},
		{placementCase{setting: "0,2"}, "more CPUs"},
		{placementCase{setting: "0-3", memory: 1 << 30}, "raise memory"},
		{placementCase{setting: "auto", mems: affinity.Set{1}}, "node 0 has shards, but no memory"},
		{placementCase{setting: "auto", backend: "portable"}, "enable io_uring"},
	} {
		_, facts := row.place(t, tree)
		got := ""
		for _, f := range doctor.Examine(&doctor.Facts{Placement: facts, Ring: doctor.Ring{Backend: row.backend}}) {
			if f.Level == doctor.Warning && (f.Check == "numa" || f.Check == "cpu-affinity") {
				got += f.Seen + "; " + f.Do + "\n"
			}
		}
		if !strings.Contains(got, row.want) || row.want == "" && got != "" {
			t.Errorf("%+v: got %q", row, got)
		}
	}
}

func TestEachShardGetsThePoolOfItsNode(t *testing.T) {
	p, _ := placementCase{setting: "0-3"}.place(t, sysfstest.Tree(t, "dell-r710"))
	if len(p.tails) != 2 || p.tails[0].bytes != 1<<30 || p.tails[1].bytes != 512<<20 {
		t.Fatalf("two shards and one share the tail as %v", p.tails)
	}
	p.tails[0].bytes, p.tails[1].bytes = 1, 1
	pools, disks, bound := newPools(budget{FrameBytes: 1, ColdBytes: 1}, p), make([]engine.DiskOptions, 1), map[*byte]string{}
	err := p.apply(pools, disks, func(memory []byte, nodes affinity.Set) error { bound[&memory[0]] = nodes.String(); return nil })
	if err != nil || len(disks[0].Affinity) != 3 || bound[&pools.cold.Arena()[0]] != "0-1" || bound[&pools.frames.Arena()[0]] != "0-1" {
		t.Fatal(err, disks, bound)
	}
	for _, a := range disks[0].Affinity {
		if got := bound[&a.Tail.Arena()[0]]; got != (affinity.Set{a.CPU % 2}).String() {
			t.Errorf("the shard on CPU %d has memory of node %q", a.CPU, got)
		}
	}
	if err := p.apply(pools, disks, func([]byte, affinity.Set) error { return os.ErrPermission }); !errors.Is(err, os.ErrPermission) {
		t.Errorf("got %v after a denied mbind", err)
	}
}
