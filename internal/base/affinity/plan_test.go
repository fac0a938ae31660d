package affinity_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"ringlog/internal/base/affinity"
	"ringlog/test/kit/sysfstest"
)

func set(text string) affinity.Set {
	s, _ := affinity.ParseSet(text)
	return s
}

func TestParseSet(t *testing.T) {
	if got := set("8, 0-2,2,3,8191").String(); got != "0-3,8,8191" {
		t.Errorf("got %s", got)
	}
	for _, text := range []string{"", "-1", "1-", "3-1", "1,,2", "1-2-3", "0x3", "8192", "0-99999999999", "1 2"} {
		if s, err := affinity.ParseSet(text); err == nil {
			t.Errorf("%q was read as %s", text, s)
		}
	}
}

func TestPlan(t *testing.T) {
	const node = "devices/system/node/"
	small, dell := sysfstest.Tree(t, "small-vm"), sysfstest.Tree(t, "dell-r710")
	epyc, ripper := sysfstest.Tree(t, "epyc-7451"), sysfstest.Tree(t, "threadripper-3960x")
	offline := sysfstest.Tree(t, "dell-r710", "devices/system/cpu/online:0-6,8-14")
	sparse := sysfstest.Tree(t, "dell-r710", node+"online:0,4,8", node+"has_memory:4,8", node+"node0/distance:10 40 20")
	noNUMA := sysfstest.Tree(t, "small-vm", node+"online:", node+"has_memory:", node+"node0/cpulist:")
	for name, row := range map[string]struct {
		tree                                affinity.Sysfs
		allowed, mems, list, disks, network string
		shards, loops                       int
		want                                string // CPU@memory of each shard; the first shard's workers
	}{
		"two CPUs":              {tree: small, shards: 1, loops: 1, want: "1@0 | loops 0 workers 0"},
		"kernel without NUMA":   {tree: noNUMA, shards: 1, loops: 1, want: "1@0 | loops 0 workers 0"},
		"one CPU":               {tree: small, allowed: "0", shards: 1, loops: 1, want: "0@0 | loops 0 workers 0 crowded"},
		"more shards than CPUs": {tree: small, shards: 3, loops: 1, want: "1@0 0@0 1@0 | loops 0-1 workers 0 crowded"},
		"near the devices":      {tree: dell, disks: "0", network: "0", shards: 2, loops: 2, want: "6@0 4@0 | loops 0,2 workers 0,2,8,10,12,14"},
		"cores before siblings": {tree: dell, list: "0-2,8-10", disks: "0", shards: 4, want: "2@0 0@0 1@1 10@0 | loops  workers 4,6,8,12,14"},
		"a disk on each node":   {tree: dell, disks: "0 1", network: "1", shards: 2, loops: 1, want: "6@0 4@0 | 7@1 5@1 | loops 3 workers 0,2,8,10,12,14"},
		"located disks first":   {tree: dell, allowed: "0-3", disks: "? 1", shards: 2, want: "2@0 0@0 | 3@1 1@1 | loops  workers 0-1,3"},
		"array on two nodes":    {tree: epyc, disks: "0,4", shards: 2, want: "29@4 5@0 | loops  workers 24-28,72-77"},
		"nearest other node":    {tree: epyc, allowed: "0,6,47", disks: "0", shards: 2, want: "0@0 6@1 | loops  workers 47"},
		"nodes with memory":     {tree: ripper, shards: 2, want: "17@2 11@1 | loops  workers 12-16,36-41"},
		"memoryless node":       {tree: ripper, disks: "0", shards: 1, want: "5@1 | loops  workers 0-4,24-29"},
		"cpuset.mems":           {tree: epyc, allowed: "47", mems: "0,5", shards: 1, want: "47@5 | loops  workers 47"},
		"sparse node numbers":   {tree: sparse, allowed: "0", shards: 1, want: "0@8 | loops  workers 0"},
		"three sockets":         {tree: sysfstest.Tree(t, "qemu-numa"), disks: "1", shards: 3, loops: 1, want: "2@1 4@1 0@0 | loops 3 workers 3"},
		"offline CPUs":          {tree: offline, disks: "1", shards: 1, want: "5@1 | loops  workers 1,3,9,11,13"},
		"listed and offline":    {tree: offline, list: "6-7", want: "CPU 7 is offline or does not exist: choose from 0-6,8-14"},
		"listed and denied":     {tree: dell, allowed: "0-3", list: "3-5", want: "CPU 4-5 is outside this process's cpuset or affinity mask: choose from 0-3"},
	} {
		topology, err := row.tree.Topology(set(cmp.Or(row.allowed, "0-255")), set(row.mems))
		if err != nil {
			t.Fatal(err)
		}
		request := affinity.Request{CPUs: set(row.list), ShardsPerDisk: row.shards, Network: set(row.network), Loops: row.loops}
		for nodes := range strings.SplitSeq(row.disks, " ") {
			request.Disks = append(request.Disks, set(nodes))
		}
		if got := describe(topology.Plan(request)); got != row.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, row.want)
		}
	}
}

func describe(plan affinity.Plan, err error) (text string) {
	if err != nil {
		return err.Error()
	}
	for _, shards := range plan.Disks {
		for _, s := range shards {
			text += fmt.Sprintf("%d@%d ", s.CPU, s.Memory)
		}
		text += "| "
	}
	if text += fmt.Sprintf("loops %s workers %s", plan.Loops, plan.Disks[0][0].Workers); plan.Crowded {
		text += " crowded"
	}
	return text
}

func TestMissingSysfsIsAnError(t *testing.T) {
	if _, err := affinity.Sysfs(t.TempDir()).Topology(set("0"), nil); err == nil {
		t.Error("got a topology")
	}
}
