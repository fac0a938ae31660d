// Package servertest runs a broker or a cluster inside a test's process.
//
//	cluster := servertest.Start(t, servertest.Options{Nodes: 3})
//	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.KafkaAddrs()...))
//
// Each cluster has its own loopback ports and temporary directories, so tests can run in parallel. Settings come
// from [Options] alone, not from RINGLOG_ or KAFKA_ variables. They differ from those of "ringlog serve" in that
// groups have no initial rebalance delay, internal topics have one partition, no disk space is kept free, and a node
// has 128 MiB of memory, an 8 MiB journal, one shard, one network loop and no admin port.
package servertest

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/server"
)

// timeout bounds the startup and the shutdown of a node.
const timeout = 2 * time.Minute

// Options describes a cluster. The zero value is one standalone broker.
type Options struct {
	// Nodes is the number of brokers. Their ids count from 1. With three or more, topics have three replicas by default.
	Nodes int
	// Settings are broker settings for every node, named as in [server.Config.Set]. "{id}" in a value is the node's
	// id. Node ids, data directories and the Kafka, native and peer addresses are assigned by Start and cannot be set.
	Settings map[string]string
	// TLS makes the Kafka and native ports and the Frontends serve TLS only. Clients use [Cluster.TLSConfig].
	// The nodes reach each other without TLS.
	TLS bool
	// Frontends are added to every node. Give them port 0, and ask [server.Server.FrontendAddr] for the address.
	Frontends []extension.Frontend
	// Logger receives the logs of all nodes. By default, warnings and errors go to the test's output.
	Logger *slog.Logger
}

// Cluster is a set of brokers. Its methods end the test on an error, so call them from the goroutine of the test that
// started it. KafkaAddrs, NativeAddrs and TLSConfig may be called from any goroutine.
type Cluster struct {
	t     testing.TB
	nodes []*node
	tls   *tls.Config // of clients; nil without Options.TLS
}

// Start returns when all nodes serve clients. They are stopped, and their data is removed, when the test ends.
func Start(t testing.TB, options Options) *Cluster {
	t.Helper()
	options.Nodes = cmp.Or(options.Nodes, 1)
	if options.Logger == nil {
		options.Logger = testLogger(t)
	}
	c := &Cluster{t: t}
	var err error
	if options.TLS {
		options.Settings, c.tls, err = withTLS(t.TempDir(), options.Settings)
		c.check(err)
	}
	configs, err := configure(t, options)
	c.check(err)
	for i, config := range configs {
		c.nodes = append(c.nodes, &node{id: i + 1, config: config})
	}
	t.Cleanup(func() { c.Stop() })
	c.Restart()
	return c
}

// KafkaAddrs returns the Kafka address of each node, running or not, in the order of their ids.
func (c *Cluster) KafkaAddrs() (addresses []string) {
	for _, n := range c.nodes {
		addresses = append(addresses, n.config.KafkaAddr)
	}
	return addresses
}

// NativeAddrs is like KafkaAddrs for the native protocol, which package client uses.
func (c *Cluster) NativeAddrs() (addresses []string) {
	for _, n := range c.nodes {
		addresses = append(addresses, n.config.NativeAddr)
	}
	return addresses
}

// TLSConfig returns a new configuration for Kafka and native clients, which trusts this cluster alone. It has a client
// certificate for the principal User:CN=client, which the nodes ask for if the setting ssl.client.auth says so.
// It is nil without [Options.TLS].
func (c *Cluster) TLSConfig() *tls.Config { return c.tls.Clone() }

// Server returns a running node, whose Log reads and writes without a client. Restart replaces it.
func (c *Cluster) Server(id int) *server.Server {
	c.t.Helper()
	running := c.find(id)[0].server
	if running == nil {
		c.check(fmt.Errorf("node %d is stopped", id))
	}
	return running
}

// Stop gracefully shuts down the given nodes, or all if none is given. They keep their data and addresses.
func (c *Cluster) Stop(ids ...int) {
	c.t.Helper()
	c.check(concurrently(c.find(ids...), (*node).stop))
}

// Crash ends the given nodes, or all if none is given, as kill -9 would. Their connections are cut, they hand over no
// leadership, and they flush nothing. They keep their data and addresses, and Restart recovers them.
func (c *Cluster) Crash(ids ...int) {
	c.t.Helper()
	c.check(concurrently(c.find(ids...), (*node).crash))
}

// Restart starts the given nodes, or all if none is given, after stopping those of them that run. A node can only
// start while a majority runs, so after stopping a majority, restart those nodes in one call.
func (c *Cluster) Restart(ids ...int) {
	c.t.Helper()
	c.Stop(ids...)
	c.check(concurrently(c.find(ids...), (*node).start))
}

func (c *Cluster) find(ids ...int) (nodes []*node) {
	c.t.Helper()
	if len(ids) == 0 {
		return c.nodes
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if id < 1 || id > len(c.nodes) {
			c.check(fmt.Errorf("there is no node %d: the ids are 1 to %d", id, len(c.nodes)))
		}
		nodes = append(nodes, c.nodes[id-1])
	}
	return nodes
}

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("servertest: %v", err)
	}
}

type node struct {
	id     int
	config server.Config
	server *server.Server // nil while stopped
}

func (n *node) start(ctx context.Context) (err error) {
	n.server, err = server.Start(ctx, n.config)
	return err
}

func (n *node) stop(ctx context.Context) error  { return n.end(ctx, (*server.Server).Shutdown) }
func (n *node) crash(ctx context.Context) error { return n.end(ctx, (*server.Server).Crash) }

// end also reports an error that made the node fail while it ran.
func (n *node) end(ctx context.Context, how func(*server.Server, context.Context) error) (err error) {
	running := n.server
	if n.server = nil; running == nil {
		return nil
	}
	select {
	case err = <-running.Failed():
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, n.config.ShutdownTimeout)
	defer cancel()
	return errors.Join(err, how(running, ctx))
}

// concurrently cancels the other nodes' steps when one fails, because they may be waiting for that node.
func concurrently(nodes []*node, step func(*node, context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	errs := make([]error, len(nodes))
	var steps sync.WaitGroup
	for i, n := range nodes {
		steps.Go(func() {
			if err := step(n, ctx); err != nil {
				errs[i] = fmt.Errorf("node %d: %w", n.id, err)
				cancel()
			}
		})
	}
	steps.Wait()
	return errors.Join(errs...)
}
