package charttest

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestIsolation only inspects its surroundings. It is not parallel, so it runs before the cluster starts.
func TestIsolation(t *testing.T) {
	useTools(t)
	routes := strings.Split(strings.TrimSpace(read(t, "/proc/self/net/route")), "\n")
	for _, route := range routes[1:] {
		if fields := strings.Fields(route); fields[0] != "pods" || fields[1] == "00000000" {
			t.Errorf("a route leads out of the cluster: %s", route)
		}
	}
	for _, setting := range []string{"/proc/sys/vm/swappiness", "/proc/sys/kernel/pid_max", "/sys/kernel"} {
		if err := unix.Access(setting, unix.W_OK); !errors.Is(err, unix.EROFS) {
			t.Errorf("%s is not read-only: %v", setting, err)
		}
	}
	for membership := range strings.Lines(read(t, "/proc/self/cgroup")) {
		if !strings.HasSuffix(membership, ":/\n") {
			t.Errorf("the tests are not at the root of their cgroup namespace: %s", membership)
		}
	}
}
