package opstest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/cluster/peer"
	"ringlog/test/kit/testenv"
)

// balance runs a TCP load balancer until the test ends. pick is given the id of the calling node.
func balance(t *testing.T, pick func(caller int32) string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		var hello bytes.Buffer
		caller, err := peer.ReadJSON[peer.Identity](io.TeeReader(client, &hello), peer.GreetingBytesMax)
		if err != nil {
			return
		}
		backend, err := net.Dial("tcp", pick(caller.NodeID))
		if err != nil {
			return
		}
		go func() { defer backend.Close(); _, _ = io.Copy(backend, io.MultiReader(&hello, client)) }()
		_, _ = io.Copy(client, backend)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return listener.Addr().String()
}

func (s *site) roundRobin(t *testing.T) string {
	var turn atomic.Int32
	return balance(t, func(int32) string { return s.Nodes[turn.Add(1)%3].Peer })
}

func (s *site) backToCaller(t *testing.T) string {
	return balance(t, func(caller int32) string { return s.Nodes[caller-1].Peer })
}

func TestLoadBalancerFoundsNoCluster(t *testing.T) {
	t.Parallel()
	for name, peers := range map[string]func(*site, *testing.T) string{
		"round robin":    (*site).roundRobin,
		"back to caller": (*site).backToCaller,
		"two names":      func(s *site, t *testing.T) string { return s.backToCaller(t) + "," + s.backToCaller(t) },
	} {
		t.Run(name, func(t *testing.T) {
			if name != "back to caller" {
				testenv.SoakOnly(t) // TestSeedsMustBeDistinctNodes in package cluster covers this
			}
			t.Parallel()
			s := newSite(t)
			flags := []string{"--peers", peers(s, t)}
			for _, n := range s.Nodes {
				n.Argv = append(n.Argv, flags...)
				must(t, n.Launch())
			}
			for _, n := range s.Nodes {
				s.awaitLog(n, "controller.quorum.voters")
			}
			for _, n := range s.Nodes {
				if _, err := os.Stat(n.DataDir + "/metadata.db"); err == nil {
					t.Errorf("node %d founded a cluster", n.ID)
				}
			}
		})
	}
}

// A service may lead to other nodes only once they are ready, when each has founded a cluster.
func TestFoundersBehindOneAdvertisedServiceStop(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.Nodes = s.Nodes[:2]
	var ready atomic.Bool
	service := balance(t, func(caller int32) string {
		if ready.Load() {
			return s.Nodes[2-caller].Peer
		}
		return s.Nodes[caller-1].Peer
	})
	for _, n := range s.Nodes {
		n.Argv = append(n.Argv, "--peers", service, "--peer-advertise", service)
	}
	must(t, s.Start(t.Context()))
	ready.Store(true)
	must(t, devcluster.Await(t.Context(), "node 2 stops", func(context.Context) error {
		if log := s.Nodes[1].LogTail(1000); s.Nodes[1].Running() || !strings.Contains(log, "controller.quorum.bootstrap.servers") {
			return errors.New(log)
		}
		return nil
	}))
	s.only(s.Nodes[0]).run("topic create orders", "")
}

// awaitLog waits for a node to log want, which must come before it is ready.
func (s *site) awaitLog(n *devcluster.Node, want string) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), want, func(context.Context) error {
		if log := n.LogTail(1000); !strings.Contains(log, want) && !strings.Contains(log, "msg=ready") {
			return errors.New(log)
		}
		return nil
	}))
	if log := n.LogTail(1000); !strings.Contains(log, want) {
		s.t.Fatalf("node %d became ready without logging %q", n.ID, want)
	}
}

func TestPeersBehindProxiesFoundAndALoadBalancerJoins(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var proxies []string
	for _, n := range s.Nodes {
		proxies = append(proxies, balance(t, func(int32) string { return n.Peer }))
	}
	for _, n := range s.Nodes {
		n.Argv = append(n.Argv, "--peers", strings.Join(proxies, ",")) // none is an advertised address
	}
	must(t, s.Start(t.Context()))
	s.spare.Argv = append(s.spare.Argv, "--peers", s.roundRobin(t))
	must(t, s.spare.Start(t.Context()))
	s.run("topic create orders --replication-factor 4", "")
}

// bootstrapFrom configures a node as Kafka's dynamic quorum does.
func bootstrapFrom(n *devcluster.Node, server string, settings ...string) {
	for _, flag := range []string{"--peers", "--peer-addr", "--kafka-addr"} {
		for at := slices.Index(n.Argv, flag); at >= 0; at = slices.Index(n.Argv, flag) {
			n.Argv = slices.Delete(n.Argv, at, at+2)
		}
	}
	for _, setting := range append(settings, "controller.quorum.bootstrap.servers="+server, "controller.listener.names=CONTROLLER",
		fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", n.Kafka, n.Peer)) {
		n.Argv = append(n.Argv, "--set", setting)
	}
}

func TestBootstrapServersNameOnlyTheFirstNode(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t)
	first := s.Nodes[0]
	for _, n := range s.Nodes {
		bootstrapFrom(n, first.Peer)
	}
	must(t, s.Start(t.Context()))
	s.eventually("cluster voters", "Voters: 1, 2, 3")
	s.run("topic create orders", "")
	s.run("config get topic orders min.insync.replicas", "2")
	s.fill("orders", 3, 1)

	// The founder loses its disk twice. The second time, the address that the others know for it leads nowhere.
	var target atomic.Pointer[devcluster.Node]
	proxy := balance(t, func(int32) string { return target.Load().Peer })
	for _, step := range []struct {
		advertise string
		proxied   *devcluster.Node
	}{{proxy, first}, {first.Peer, s.spare}} {
		first.Kill()
		must(t, os.RemoveAll(first.DataDir))
		target.Store(step.proxied)
		first.Argv = append(first.Argv, "--peer-advertise", step.advertise)
		must(t, first.Start(t.Context()))
		s.only(first).run("topic list", "orders")
		must(t, s.AwaitInSync(t.Context()))
	}
	must(t, s.Stop())
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.run("consume orders --until end --json", `"offset":2`)
}

func TestBootstrapServersLeaveBrokersStandalone(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	stock, existing, secured := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	bootstrapFrom(stock, strings.Replace(stock.Peer, "127.0.0.1", "localhost", 1))
	bootstrapFrom(existing, strings.Replace(existing.Peer, "127.0.0.1", "localhost", 1))
	must(t, existing.Start(t.Context()))
	must(t, existing.Stop())
	for i, argument := range existing.Argv {
		existing.Argv[i] = strings.Replace(argument, "localhost", "127.0.0.1", 1)
	}
	bootstrapFrom(secured, secured.Peer, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	must(t, s.Start(t.Context()))
	s.awaitLog(existing, "set peer-addr to turn it into a cluster")
	s.awaitLog(secured, "add PEER:SSL")
	for _, n := range s.Nodes {
		if conn, err := net.Dial("tcp", n.Peer); err == nil {
			conn.Close()
			t.Errorf("node %d has a peer port", n.ID)
		}
	}
}
