package netns

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	namespacePath  = "/proc/self/ns/net"
	congestionPath = "/proc/sys/net/ipv4/tcp_congestion_control"
)

var errNotIsolated = errors.New("the network can be changed only in a private network namespace")

// isolated reports whether the process has left the namespace in which it called Isolate.
func isolated() bool {
	own, err := os.Readlink(namespacePath)
	host := os.Getenv(isolatedVariable)
	return err == nil && strings.HasPrefix(host, "net:") && host != own
}

// CheckCongestion rejects an algorithm that a namespace may not use. Merely trying it could load a kernel module.
func CheckCongestion(algorithm string) error {
	text, err := os.ReadFile("/proc/sys/net/ipv4/tcp_allowed_congestion_control")
	if allowed := strings.Fields(string(text)); err == nil && !slices.Contains(allowed, algorithm) {
		return fmt.Errorf("congestion control %q is not in net.ipv4.tcp_allowed_congestion_control (%s)", algorithm, strings.Join(allowed, ", "))
	}
	return err
}

// SetCongestion sets the TCP congestion control of later connections, on the hosts and for the calling process.
func (n *Network) SetCongestion(hosts, clients string) error {
	if !isolated() {
		return errNotIsolated
	}
	if err := errors.Join(CheckCongestion(hosts), CheckCongestion(clients)); err != nil {
		return err
	}
	for _, enter := range n.Enter {
		if err := Feed(hosts, append(enter, "tee", congestionPath)...); err != nil {
			return err
		}
	}
	return os.WriteFile(congestionPath, []byte(clients), 0)
}
