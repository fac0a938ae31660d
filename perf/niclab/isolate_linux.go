package niclab

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"ringlog/admin/drill/netns"
	"ringlog/perf"
)

// Isolate checks the machine and restarts the program in private network and mount namespaces.
// It returns nil in the restarted program.
func (o Options) Isolate() error {
	if os.Geteuid() != 0 {
		return errors.New("the lab needs root to create network namespaces: run it with sudo")
	}
	if err := cmp.Or(o.checkTools(), o.checkCongestion(), o.checkMemory()); err != nil {
		return err
	}
	if err := netns.Isolate("tc qdisc add dev v0 root tbf rate 1gbit burst 1mb latency 1ms"); err != nil {
		return fmt.Errorf("the lab needs CAP_SYS_ADMIN and CAP_NET_ADMIN (in a container, --privileged), and a kernel with bridge, veth and tbf: %w", err)
	}
	// sysfs still describes the machine's interfaces, and a broker would take the speed of that eth0 for its own.
	_ = syscall.Mount("none", "/sys/class/net", "tmpfs", syscall.MS_RDONLY, "") // sysfs may be absent
	return nil
}

func (o Options) checkTools() (missing error) {
	need := func(remedy string, tools ...string) {
		for _, tool := range tools {
			if _, err := exec.LookPath(tool); err != nil {
				missing = errors.Join(missing, fmt.Errorf("the lab needs %s: %s", tool, remedy))
				return
			}
		}
	}
	need("run make build", o.Binary)
	need("install iproute2", "ip", "tc")
	need("install util-linux", "unshare", "nsenter")
	if o.Diagnose {
		need("install iproute2", "ss", "nstat")
		need("install iperf3", "iperf3")
	}
	switch o.Volume.FileSystem {
	case "ext4":
		need("install e2fsprogs", "mkfs.ext4")
	case "xfs":
		need("install xfsprogs", "mkfs.xfs")
	}
	return missing
}

func (o Options) checkCongestion() (err error) {
	for _, control := range o.Congestion {
		brokers, clients := congestion(control).sides()
		err = cmp.Or(err, netns.CheckCongestion(brokers), netns.CheckCongestion(clients))
	}
	return err
}

func (o Options) checkMemory() error {
	available := float64(perf.ProcessFigure("/proc/meminfo", "MemAvailable:") << 10)
	if o.MemoryLimit > 0 {
		available = min(available, float64(o.MemoryLimit))
	}
	for _, s := range o.schedules {
		if needed := float64(s.brokers) * (float64(o.Volume.Bytes) + brokerMemory); o.Volume.Limited() && needed > available {
			return fmt.Errorf("the brokers and their volumes need %.1f GiB of memory, but %.1f GiB is available: lower --disk-bytes", needed/(1<<30), available/(1<<30))
		}
	}
	return nil
}
