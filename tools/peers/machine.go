package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"syscall"

	"ringlog/perf"
)

const (
	// hostNetworkVariable identifies the namespace that the tool was started in.
	hostNetworkVariable = "PEERS_HOST_NETWORK"
	namespacePath       = "/proc/self/ns/net"
	congestionPath      = "/proc/sys/net/ipv4/tcp_congestion_control"
)

// network is the tool's private network namespace. It is nil on the host's network.
type network struct{ inherited string }

func currentNetwork() *network {
	own, err := os.Readlink(namespacePath)
	if host := os.Getenv(hostNetworkVariable); err != nil || host == "" || host == own {
		return nil
	}
	return &network{inherited: perf.CurrentEnvironment().Congestion}
}

// restartInPrivateNetwork replaces the process with one that has only its own loopback interface, and whose mounts end with it.
func restartInPrivateNetwork(ctx context.Context) error {
	const script = `ip link set lo up && exec "$@"`
	host, linkErr := os.Readlink(namespacePath)
	self, selfErr := os.Executable()
	probe := exec.CommandContext(ctx, "unshare", "--net", "--mount", "sh", "-c", script, "sh", "true")
	_, err := output(probe)
	if err := cmp.Or(linkErr, selfErr, err); err != nil {
		return fmt.Errorf("choosing the congestion control needs Linux, root, unshare and ip; -congestion host runs without: %w", err)
	}
	if err := os.Setenv(hostNetworkVariable, host); err != nil {
		return err
	}
	return syscall.Exec(probe.Path, append([]string{"unshare", "--net", "--mount", "sh", "-c", script, "sh", self}, os.Args[1:]...), os.Environ())
}

// setCongestion applies to both ends of later connections, also those accepted by running servers.
func (n *network) setCongestion(algorithm string) error {
	switch {
	case n == nil && algorithm == "":
		return nil
	case n == nil:
		return errors.New("the congestion control can be set only in a private network namespace")
	}
	if err := os.WriteFile(congestionPath, []byte(cmp.Or(algorithm, n.inherited)), 0); err != nil {
		return fmt.Errorf("use congestion control %s (net.ipv4.tcp_allowed_congestion_control must list it): %w", algorithm, err)
	}
	return nil
}

func memoryFigure(name string) int64 { return perf.ProcessFigure("/proc/meminfo", name) << 10 }

// touchFreeMemory makes a hypervisor supply the pages that Kafka's page cache would otherwise wait for.
func touchFreeMemory(ctx context.Context) error {
	size := memoryFigure("MemFree:") / 10 * 9
	for _, name := range []string{"memory.max", "memory.high"} {
		if limit := perf.ProcessFigure("/sys/fs/cgroup/"+name, ""); limit > 0 {
			size = min(size, (limit-perf.ProcessFigure("/sys/fs/cgroup/memory.current", ""))/10*9)
		}
	}
	if size <= 0 {
		return nil
	}
	log.Printf("touching %.1f GB of free memory", float64(size)/1e9)
	memory, err := syscall.Mmap(-1, 0, int(size), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		return fmt.Errorf("touch free memory (-touch-memory=false skips it): %w", err)
	}
	for at := 0; at < len(memory) && ctx.Err() == nil; at += os.Getpagesize() {
		memory[at] = 1
	}
	return syscall.Munmap(memory)
}
