// Package niclab measures brokers on limited links and volumes, on one Linux machine, and compares
// them with the predictions of ringlog plan. docs/internals/performance.md describes the method.
//
// A command calls Options.Prepare, Options.Isolate and Run, in that order.
//
// This package is implementation, and can change in any release.
package niclab

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/loopdev"
)

// Options describe an experiment. It has one row for each combination of the lists.
type Options struct {
	Binary string
	// Dir gets a temporary directory for each cluster.
	Dir string
	// Workload and Overrides are for lab.Load. Without a name, the lab uses a load that is sized to each link.
	Workload  string
	Overrides []string
	// Gbps are the link speeds. 0 is unlimited. The default is 1 and 10, or unlimited with a limited volume.
	Gbps []float64
	// Replicas, Groups, Codecs and Duration are the workload's if unset.
	Replicas, Groups []int
	Codecs           []string
	Duration         time.Duration
	Congestion       []string
	Rounds           int
	// Volume is given to each broker if it has a limit.
	Volume loopdev.Spec
	// MemoryLimit is that of the lab's cgroup, in bytes, or 0.
	MemoryLimit int64
	// Diagnose checks the links with iperf3 and samples TCP statistics.
	Diagnose bool
	Progress func(string)

	schedules []schedule
}

// Prepare validates the options and loads every workload.
func (o *Options) Prepare() error {
	badSpeed := func(gbps float64) bool { return !(gbps == 0 || 0.001 <= gbps && gbps <= calibrationGbps) }
	switch {
	case slices.ContainsFunc(o.Gbps, badSpeed):
		return fmt.Errorf("link speeds must be between 1 Mbps and %d Gbps", calibrationGbps)
	case o.Rounds < 1:
		return errors.New("--rounds must be at least 1")
	case len(o.Congestion) == 0:
		return errors.New("--congestion needs an algorithm")
	}
	if !o.Volume.Limited() {
		o.Volume = loopdev.Spec{}
	} else if err := checkVolume(o.Volume); err != nil {
		return err
	}
	if len(o.Gbps) == 0 {
		o.Gbps = []float64{1, 10}
		if o.Volume.Limited() {
			o.Gbps = []float64{0}
		}
	}
	for _, replicas := range variants("replicas", o.Replicas) {
		s, err := o.schedule(replicas)
		if err != nil {
			return err
		}
		if s.brokers > devcluster.NodesMax {
			return fmt.Errorf("the replication factor must be at most %d: the lab starts one broker per replica", devcluster.NodesMax)
		}
		o.schedules = append(o.schedules, s)
	}
	return nil
}

// PayloadFile is the file that the prepared workload reads, if any.
func (o Options) PayloadFile() string { return o.schedules[0].rows[0].workload.PayloadFile }

func checkVolume(v loopdev.Spec) error {
	switch {
	case v.FileSystem != "ext4" && v.FileSystem != "xfs":
		return fmt.Errorf("--file-system must be ext4 or xfs, not %q", v.FileSystem)
	case v.Bytes < 1<<30:
		return errors.New("--disk-bytes must be at least 1GiB")
	case v.BytesPerSecond != 0 && v.BytesPerSecond < 1e6:
		return errors.New("--disk-throughput must be at least 1MB/s")
	case v.OperationsPerSecond != 0 && (v.OperationsPerSecond < 10 || v.OperationsPerSecond > 1e9):
		return errors.New("--disk-iops must be between 10 and 1e9")
	}
	return nil
}
