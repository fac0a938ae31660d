// Package scale runs one workload on temporary brokers with different shard counts, and finds the
// stage that limits throughput. It backs ringlog perf scale; docs/internals/performance.md describes the method.
//
// This package is implementation, and can change in any release.
package scale

import (
	"errors"
	"fmt"
	"slices"

	"ringlog/admin/drill/devcluster"
	"ringlog/perf/lab"
)

const (
	shardsMax       = 256
	segmentBytesMin = 1 << 20
)

// Options describe a sweep.
type Options struct {
	Binary string
	// Dir is an empty directory, and DiskBytes the most that the sweep may store in it.
	Dir       string
	DiskBytes int64
	Shards    []int
	Rounds    int
	Settings  []string // name=value, for every broker
	CPUQuota  float64  // of the cgroup, in cores; 0 if there is none
	Workload  lab.Workload
	Progress  func(status string)
}

// DefaultShards returns the powers of two up to the number of cores, and at least up to 8.
func DefaultShards(cores int) (counts []int) {
	for count := 1; count <= min(max(8, cores), shardsMax); count *= 2 {
		counts = append(counts, count)
	}
	return counts
}

// Prepare validates the options and loads the workload. Unless overridden, the workload gets
// enough partitions and producers for the largest shard count, and a retention that fits DiskBytes.
func (o *Options) Prepare(workload string, overrides []string) error {
	o.Shards = slices.Compact(slices.Sorted(slices.Values(o.Shards)))
	w, err := lab.Load(workload, overrides...)
	if err == nil {
		err = o.validate(w)
	}
	if err != nil {
		return err
	}
	shards := slices.Max(o.Shards)
	fitted := []string{"warm_up=5s", "duration=10s",
		fmt.Sprint("partitions=", max(w.Partitions, shards*max(2, w.Replicas))),
		fmt.Sprint("producers=", max(w.Producers, 2*max(8, shards)*w.Replicas)),
		// The rest is for active and spare segments, journals, and what arrives between retention checks.
		fmt.Sprint("retention_bytes=", o.DiskBytes/4/int64(w.Replicas))}
	if w, err = lab.Load(workload, append(fitted, overrides...)...); err != nil {
		return err
	}
	if retention := w.PartitionRetention(); retention > 0 {
		segment := min(max(retention/2/segmentBytesMin, 1), 1024) * segmentBytesMin
		w.TopicConfig = slices.Insert(w.TopicConfig, 0, fmt.Sprint("segment.bytes=", segment))
	}
	o.Workload = w.Steps()[0]
	return nil
}

func (o *Options) validate(w lab.Workload) error {
	switch {
	case len(o.Shards) < 2 || o.Shards[0] < 1 || slices.Max(o.Shards) > shardsMax:
		return fmt.Errorf("--shards needs at least two different counts between 1 and %d", shardsMax)
	case o.Rounds < 1:
		return errors.New("--rounds must be at least 1")
	case o.DiskBytes < 64<<20:
		return errors.New("--disk-bytes must be at least 64MiB")
	case w.Replicas > devcluster.NodesMax:
		return fmt.Errorf("--replication-factor must be at most %d", devcluster.NodesMax)
	case w.Producers == 0 || len(w.Rates) > 1:
		return fmt.Errorf("workload %s must have producers and at most one rate", w.Name)
	}
	return nil
}

// cluster gives every shard count the same memory, so that only the count varies.
func (o *Options) cluster(dir string, basePort, shards int) devcluster.Options {
	nodes := o.Workload.Replicas
	return devcluster.Options{Binary: o.Binary, Dir: dir, Nodes: nodes, BasePort: basePort,
		MemoryBytes: int64(nodes*max(8, slices.Max(o.Shards))) * (128 << 20),
		Settings:    slices.Concat([]string{"log.retention.check.interval.ms=100"}, o.Settings, []string{"profiling=true", fmt.Sprint("shards=", shards)})}
}
