package netns

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"ringlog/admin/drill/devcluster"
)

const isolatedVariable = "RINGLOG_NETNS_ISOLATED"

// Clients is the bridge's address, where the calling process runs.
const Clients = "198.18.0.254"

// Host returns a host's address.
func Host(id int32) string { return fmt.Sprint("198.18.0.", id) }

// Port returns the bridge's end of a host's link. The host's end is eth0.
func Port(id int32) string { return fmt.Sprint("v", id) }

// Isolate replaces the process with one in an empty network namespace, with private mounts. It first runs the shell
// command probe in a scratch namespace that has the link v0, to check for missing support.
func Isolate(probe string) error {
	if isolated() {
		return nil
	}
	check := exec.Command("unshare", "--net", "--mount", "sh", "-c", "ip link add br0 type bridge && ip link add v0 type veth && "+probe)
	if output, err := check.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(output)))
	}
	host, err := os.Readlink(namespacePath)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.Setenv(isolatedVariable, host); err != nil {
		return err
	}
	return syscall.Exec(check.Path, append([]string{"unshare", "--net", "--mount", self}, os.Args[1:]...), os.Environ())
}

// Network is a bridge with hosts numbered from 1.
type Network struct {
	// Enter has the command prefix that enters each host's namespace.
	Enter   map[int32][]string
	holders []*exec.Cmd
}

// New builds a network. Call Isolate first.
func New(hosts int) (*Network, error) {
	if !isolated() {
		return new(Network), errNotIsolated
	}
	n := &Network{Enter: map[int32][]string{}}
	err := ip(nil, "link set lo up\nlink add br0 up address 02:00:00:00:00:01 type bridge\naddress add "+Clients+"/24 dev br0\n")
	for id := int32(1); err == nil && int(id) <= hosts; id++ {
		err = n.add(id)
	}
	return n, err
}

func (n *Network) add(id int32) error {
	holder := exec.Command("cat") // keeps the namespace until its input closes
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Setpgid: true}
	if _, err := holder.StdinPipe(); err != nil {
		return err
	}
	if err := holder.Start(); err != nil {
		return err
	}
	n.holders = append(n.holders, holder)
	n.Enter[id] = []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", holder.Process.Pid)}
	if err := ip(nil, fmt.Sprintf("link add %s up master br0 type veth peer name eth0 netns %d\n", Port(id), holder.Process.Pid)); err != nil {
		return err
	}
	return ip(n.Enter[id], "link set lo up\nlink set eth0 up\naddress add "+Host(id)+"/24 dev eth0\n")
}

// Close removes the hosts and the bridge.
func (n *Network) Close() {
	if !isolated() {
		return
	}
	for i, holder := range n.holders {
		_ = ip(nil, "link delete "+Port(int32(i+1))+"\n")
		_ = holder.Process.Kill()
		_ = holder.Wait()
	}
	_ = ip(nil, "link delete br0\n")
}

// Place moves a node to the host with its id.
func (n *Network) Place(node *devcluster.Node) {
	node.Argv = n.Enter[node.ID]
	for _, address := range []*string{&node.Kafka, &node.Admin, &node.Peer, &node.Native} {
		_, port, _ := net.SplitHostPort(*address)
		*address = net.JoinHostPort(Host(node.ID), port)
	}
}

func ip(enter []string, script string) error {
	return Feed(script, append(enter, "ip", "-batch", "-")...)
}

// Feed runs a command with the given input. An error includes its output.
func Feed(input string, argv ...string) error {
	command := exec.Command(argv[0], argv[1:]...)
	command.Stdin = strings.NewReader(input)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", argv, err, output)
	}
	return nil
}
