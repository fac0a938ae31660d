// Package devcluster runs a cluster of real `ringlog serve` processes on one
// machine. It signals only processes that it started and never restarts one by itself.
//
// This package is implementation, and can change in any release.
package devcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"ringlog/internal/auth/clientauth"
)

const (
	// NodesMax is also the distance between a node's Kafka, admin, peer and native ports.
	NodesMax = 20
	// Ports is the size of a cluster's port range.
	Ports = 100
	// FirstControllerID is the node id of the first dedicated controller.
	FirstControllerID = 101
	// controllersMax is the size of the largest quorum.
	controllersMax = 5
	// NodeMemoryMin is the smallest memory budget that a broker accepts.
	NodeMemoryMin = 64 << 20
)

// Options describe a cluster.
type Options struct {
	Binary      string
	Dir         string // holds node-N and node-N.log
	Nodes       int
	Controllers int // dedicated ones; if there are any, Nodes have only the broker role
	BasePort    int
	MemoryBytes int64    // of all nodes together; 0 is 256 MiB each
	Settings    []string // name=value, for every node
	Env         []string // nil inherits the environment, except for broker settings
	Secure      bool     // generate certificates and an admin user
	// Place, if set, may change a node's addresses and data directory, and set Argv to a launcher.
	Place func(*Node)
	// OnExit, if set, is called when a node exits without Stop or Kill.
	OnExit func(*Node, error)
}

// Validate checks the options that come from users.
func (o Options) Validate() error {
	switch {
	case o.Nodes < 1 || o.Nodes > NodesMax:
		return fmt.Errorf("--nodes must be between 1 and %d, not %d", NodesMax, o.Nodes)
	case o.Controllers < 0 || o.Controllers > controllersMax:
		return fmt.Errorf("--controllers must be between 0 and %d, not %d", controllersMax, o.Controllers)
	case o.Nodes+o.Controllers > NodesMax:
		return fmt.Errorf("--nodes and --controllers must be at most %d together", NodesMax)
	case o.BasePort < 1 || o.BasePort > 1<<16-Ports:
		return fmt.Errorf("--base-port must be between 1 and %d, not %d", 1<<16-Ports, o.BasePort)
	case o.MemoryBytes != 0 && o.MemoryBytes/int64(o.Nodes) < NodeMemoryMin:
		return fmt.Errorf("--memory must be at least %dMiB for %d nodes", o.Nodes*NodeMemoryMin>>20, o.Nodes)
	case o.Dir == "":
		return errors.New("--data-dir must not be empty")
	}
	return nil
}

// ProxyAddress returns an unused address in the cluster's range for a proxy in front of a node.
func (o Options) ProxyAddress(n *Node) string {
	offset := int(n.ID) - 1
	if n.ID >= FirstControllerID { // the last port of the range is its reservation
		offset = NodesMax - 2 - int(n.ID-FirstControllerID)
	}
	return loopback(o.BasePort + 4*NodesMax + offset)
}

// Cluster is a set of nodes. Nodes[i] has id i+1.
type Cluster struct {
	Nodes []*Node `json:"nodes"`
	// Controllers are the dedicated ones. They have no Kafka or native address.
	Controllers []*Node `json:"controllers,omitempty"`
	// ClientConfig is the client.properties of a secure cluster's admin user.
	ClientConfig string `json:"client_config,omitempty"`

	auth clientauth.Config
}

// New lays out a cluster without starting it.
func New(o Options) (*Cluster, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	c := &Cluster{}
	for i := range o.Nodes {
		c.Nodes = append(c.Nodes, o.node(dir, i+1, i))
	}
	for i := range o.Controllers { // from the end of each range, so that brokers can be added
		n := o.node(dir, FirstControllerID+i, NodesMax-1-i)
		n.Kafka, n.Native = "", ""
		c.Controllers = append(c.Controllers, n)
	}
	var peers []string
	for _, n := range c.all() {
		if err := checkFree(slices.DeleteFunc([]string{n.Kafka, n.Admin, n.Peer, n.Native}, func(a string) bool { return a == "" })...); err != nil {
			return nil, err
		}
		if o.Place != nil {
			o.Place(n)
		}
		if o.Controllers == 0 || n.ID >= FirstControllerID {
			peers = append(peers, cmp.Or(n.PeerAdvertised, n.Peer))
		}
	}
	for _, n := range c.all() {
		n.Argv = append(n.Argv, o.serve(n, peers)...)
	}
	return c, c.secure(dir, o.Secure)
}

// node returns the node that has the port with that offset in each range.
func (o Options) node(dir string, id, offset int) *Node {
	address := func(kind int) string { return loopback(o.BasePort + kind*NodesMax + offset) }
	path := filepath.Join(dir, fmt.Sprint("node-", id))
	return &Node{ID: int32(id), Kafka: address(0), Admin: address(1), Peer: address(2), Native: address(3), DataDir: path, Log: path + ".log", Env: o.environment(), onExit: o.OnExit}
}

func (c *Cluster) all() []*Node { return slices.Concat(c.Nodes, c.Controllers) }

func (o Options) serve(n *Node, peers []string) []string {
	argv := []string{o.Binary, "serve", "--node-id", fmt.Sprint(n.ID), "--data-dir", n.DataDir, "--admin-addr", n.Admin, "--peer-addr", n.Peer, "--peers", strings.Join(peers, ",")}
	if n.ID >= FirstControllerID {
		argv = append(argv, "--set", "process.roles=controller")
	} else {
		argv = append(argv, "--kafka-addr", n.Kafka, "--native-addr", n.Native, "--set", fmt.Sprintf("memory=%dMiB", cmp.Or(o.MemoryBytes/int64(o.Nodes)>>20, 256)))
		if o.Controllers > 0 {
			argv = append(argv, "--set", "process.roles=broker")
		}
	}
	if n.PeerAdvertised != "" {
		argv = append(argv, "--peer-advertise", n.PeerAdvertised)
	}
	for _, setting := range o.Settings {
		argv = append(argv, "--set", strings.ReplaceAll(setting, "{id}", fmt.Sprint(n.ID)))
	}
	return argv
}

// Start starts all nodes and waits until each is ready. On failure it kills them.
func (c *Cluster) Start(ctx context.Context) error {
	group, starting := errgroup.WithContext(ctx)
	for _, n := range c.all() {
		group.Go(func() error { return n.Start(starting) })
	}
	err := group.Wait()
	if err != nil {
		c.Kill()
	}
	return err
}

// Stop shuts all nodes down gracefully, the dedicated controllers last.
func (c *Cluster) Stop() error { return errors.Join(stop(c.Nodes), stop(c.Controllers)) }

func stop(nodes []*Node) error {
	errs := make([]error, len(nodes))
	var stopping sync.WaitGroup
	for i, n := range nodes {
		stopping.Go(func() { errs[i] = n.Stop() })
	}
	stopping.Wait()
	return errors.Join(errs...)
}

// Kill kills all nodes at once.
func (c *Cluster) Kill() {
	var killing sync.WaitGroup
	for _, n := range c.all() {
		killing.Go(n.Kill)
	}
	killing.Wait()
}

// Brokers returns the Kafka addresses.
func (c *Cluster) Brokers() (addresses []string) {
	for _, n := range c.Nodes {
		addresses = append(addresses, n.Kafka)
	}
	return addresses
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// environment leaves out inherited settings, which may describe a real cluster.
func (o *Options) environment() []string {
	if o.Env != nil {
		return o.Env
	}
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "KAFKA_") || strings.HasPrefix(variable, "RINGLOG_")
	})
}
