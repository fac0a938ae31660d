package lab

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"ringlog/perf"
)

// Usage is the resource use of one process during a period, from /proc.
type Usage struct {
	PID        int     `json:"pid"`
	CPUSeconds float64 `json:"cpu_seconds"`
	// RSSBytes is the largest sample. It excludes the page cache, but includes Ringlog's cache in spare RAM.
	RSSBytes      int64 `json:"rss_bytes"`
	DiskReadBytes int64 `json:"disk_read_bytes"`
	// DiskWriteBytes includes dirty pages that the kernel has yet to write back.
	DiskWriteBytes int64 `json:"disk_write_bytes"`
	// PageFaults are minor and major ones.
	PageFaults int64 `json:"page_faults,omitempty"`
	// Network covers the process's whole network namespace, by interface.
	Network map[string]Traffic `json:"network,omitempty"`
}

// Traffic is the bytes on one network interface, with packet headers.
type Traffic struct {
	RxBytes int64 `json:"rx_bytes"`
	TxBytes int64 `json:"tx_bytes"`
}

// readUsage returns the counters of a process since it started.
func readUsage(pid int) (Usage, error) {
	directory := fmt.Sprintf("/proc/%d/", pid)
	u := Usage{PID: pid, Network: map[string]Traffic{},
		RSSBytes:       perf.ProcessFigure(directory+"status", "VmRSS:") << 10,
		DiskReadBytes:  perf.ProcessFigure(directory+"io", "read_bytes:"),
		DiskWriteBytes: perf.ProcessFigure(directory+"io", "write_bytes:")}
	devices, _ := os.ReadFile(directory + "net/dev") // optional
	for line := range strings.Lines(string(devices)) {
		if name, counters, found := strings.Cut(line, ":"); found {
			u.Network[strings.TrimSpace(name)] = Traffic{column(counters, 0), column(counters, 8)}
		}
	}
	stat, err := os.ReadFile(directory + "stat")
	afterName := string(stat[strings.LastIndex(string(stat), ")")+1:])
	u.CPUSeconds = float64(column(afterName, 11)+column(afterName, 12)) / 100 // USER_HZ
	u.PageFaults = column(afterName, 7) + column(afterName, 9)
	return u, err
}

func column(line string, index int) (value int64) {
	if fields := strings.Fields(line); index < len(fields) {
		value, _ = strconv.ParseInt(fields[index], 10, 64)
	}
	return value
}

func (u Usage) since(before Usage) Usage {
	network := map[string]Traffic{}
	for name, now := range u.Network {
		if then := before.Network[name]; now != then {
			network[name] = Traffic{now.RxBytes - then.RxBytes, now.TxBytes - then.TxBytes}
		}
	}
	return Usage{u.PID, u.CPUSeconds - before.CPUSeconds, u.RSSBytes,
		u.DiskReadBytes - before.DiskReadBytes, u.DiskWriteBytes - before.DiskWriteBytes, u.PageFaults - before.PageFaults, network}
}

// process tracks one process's counters.
type process struct {
	first, last Usage
	peakRSS     int64
}

func watch(pid int) *process {
	usage, _ := readUsage(pid) // zero without /proc
	return &process{first: usage, last: usage}
}

// WatchProcesses returns a function that reports the use of the processes since this call or its own last one.
func WatchProcesses(pids []int) func() []Usage {
	var processes []*process
	for _, pid := range pids {
		processes = append(processes, watch(pid))
	}
	return func() (used []Usage) {
		for _, p := range processes {
			used = append(used, p.sample())
		}
		return used
	}
}

// sample returns the use since the previous sample: none if the process has exited.
func (p *process) sample() Usage {
	before := p.last
	if now, err := readUsage(before.PID); err == nil && now.RSSBytes > 0 {
		p.last, p.peakRSS = now, max(p.peakRSS, now.RSSBytes)
	}
	return p.last.since(before)
}

func (p *process) total() Usage {
	usage := p.last.since(p.first)
	usage.RSSBytes = p.peakRSS
	return usage
}
