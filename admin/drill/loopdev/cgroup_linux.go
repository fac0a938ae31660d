package loopdev

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const cgroupRoot = "/sys/fs/cgroup"

// controller is the cgroup hierarchy that limits block I/O.
type controller struct {
	dir string
	v2  bool
}

func findController(root string) (controller, error) {
	if _, err := os.Stat(filepath.Join(root, "blkio", "blkio.throttle.write_bps_device")); err == nil {
		return controller{dir: filepath.Join(root, "blkio")}, nil
	}
	control := filepath.Join(root, "cgroup.subtree_control")
	enabled, err := os.ReadFile(control)
	if err != nil {
		return controller{}, fmt.Errorf("%s has neither the blkio controller of cgroup v1 nor cgroup v2; containers and ip netns exec can hide them", root)
	}
	if !slices.Contains(strings.Fields(string(enabled)), "io") {
		return controller{}, fmt.Errorf("the io controller of cgroup v2 is off; enable it with: echo +io > %s", control)
	}
	return controller{dir: root, v2: true}, nil
}

// rules returns what to write to each file of a cgroup. device is MAJOR:MINOR.
func (c controller) rules(device string, s Spec) map[string]string {
	if c.v2 {
		value := func(limit int64) string {
			if limit == 0 {
				return "max"
			}
			return fmt.Sprint(limit)
		}
		return map[string]string{"io.max": fmt.Sprintf("%s rbps=%[2]s wbps=%[2]s riops=%[3]s wiops=%[3]s", device, value(s.BytesPerSecond), value(s.OperationsPerSecond))}
	}
	bytes, operations := fmt.Sprint(device, " ", s.BytesPerSecond), fmt.Sprint(device, " ", s.OperationsPerSecond)
	return map[string]string{"blkio.throttle.read_bps_device": bytes, "blkio.throttle.write_bps_device": bytes,
		"blkio.throttle.read_iops_device": operations, "blkio.throttle.write_iops_device": operations}
}
