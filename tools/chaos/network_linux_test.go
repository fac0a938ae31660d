package chaos

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"ringlog/internal/devcluster"
)

const (
	isolatedVariable = "RINGLOG_CHAOS_ISOLATED"
	noNamespaces     = "chaos needs root, network namespaces, and the programs that `make tools` installs: %v"
	// clients is the bridge's address, where the workload runs.
	clients = "198.18.0.254"
)

var errIsolation error

// isolateNetwork replaces the process with one in an empty network namespace.
func isolateNetwork() error {
	if os.Getenv(isolatedVariable) != "" {
		return nil
	}
	probe := exec.Command("unshare", "--net", "sh", "-c", "ip link add br0 type bridge && ip link add v0 type veth && nft add table ip chaos")
	if output, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return syscall.Exec(probe.Path, append([]string{"unshare", "--net"}, os.Args...), append(os.Environ(), isolatedVariable+"=1"))
}

// network maps each node to the command prefix that enters its namespace.
type network map[int32][]string

func host(id int32) string { return fmt.Sprint("198.18.0.", id) }

func newNetwork(t *testing.T, nodes int) network {
	if errIsolation != nil {
		t.Skipf(noNamespaces, errIsolation)
	}
	ip := func(enter []string, script string) {
		if err := feed(script, append(enter, "ip", "-batch", "-")...); err != nil {
			t.Fatal(err)
		}
	}
	ip(nil, "link set lo up\nlink add chaos up address 02:00:00:00:00:01 type bridge\naddress add "+clients+"/24 dev chaos\n")
	t.Cleanup(func() { ip(nil, "link delete chaos\n") })
	n := network{}
	for id := int32(1); int(id) <= nodes; id++ {
		pid := holdNamespace(t)
		n[id] = []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", pid)}
		ip(nil, fmt.Sprintf("link add v%d up master chaos type veth peer name eth0 netns %[1]d\n", pid))
		ip(n[id], "link set lo up\nlink set eth0 up\naddress add "+host(id)+"/24 dev eth0\n")
	}
	return n
}

// holdNamespace starts a process that keeps a new namespace alive until its input closes.
func holdNamespace(t *testing.T) (pid int) {
	holder := exec.Command("cat")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	input, err := holder.StdinPipe()
	if err == nil {
		err = holder.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		input.Close()
		_ = holder.Wait()
	})
	return holder.Process.Pid
}

func feed(input string, argv ...string) error {
	command := exec.Command(argv[0], argv[1:]...)
	command.Stdin = strings.NewReader(input)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", argv, err, output)
	}
	return nil
}

func (n network) place(node *devcluster.Node) {
	node.Argv = n[node.ID]
	for _, address := range []*string{&node.Kafka, &node.Admin, &node.Peer, &node.Native} {
		_, port, _ := net.SplitHostPort(*address)
		*address = net.JoinHostPort(host(node.ID), port)
	}
}

// drop discards a node's incoming and outgoing packets that match. An empty match selects none.
func (n network) drop(id int32, incoming, outgoing string) error {
	script := "add table ip chaos\ndelete table ip chaos\nadd table ip chaos\n"
	for hook, match := range map[string]string{"input": incoming, "output": outgoing} {
		if match != "" {
			script += fmt.Sprintf("add chain ip chaos %s { type filter hook %[1]s priority 0; }\nadd rule ip chaos %[1]s %s drop\n", hook, match)
		}
	}
	return feed(script, append(n[id], "nft", "-f", "-")...)
}
