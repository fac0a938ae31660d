// Package peerproxy carries the traffic between the nodes of a local cluster, so that an unprivileged user can cut links.
//
// This package is implementation, and can change in any release.
package peerproxy

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/cluster/peer"
	"ringlog/internal/base/pacing"
)

const pollInterval = 20 * time.Millisecond

// Rule reports whether data from one node to another is held back.
type Rule func(from, to int32) bool

// Network is a set of proxies. The zero value has none, and no link is cut.
type Network struct {
	rule    atomic.Pointer[Rule]
	running sync.WaitGroup
}

// Cut replaces the rule. A nil rule restores all links.
func (n *Network) Cut(rule Rule) { n.rule.Store(&rule) }

func (n *Network) isCut(from, to int32) bool {
	rule := n.rule.Load()
	return rule != nil && *rule != nil && (*rule)(from, to)
}

// Add makes the node advertise a proxy as its peer address. The proxy runs until ctx ends.
func (n *Network) Add(ctx context.Context, node *devcluster.Node, address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	node.PeerAdvertised = listener.Addr().String()
	n.running.Go(func() {
		<-ctx.Done()
		listener.Close()
	})
	n.running.Go(func() {
		for {
			dialer, err := listener.Accept()
			if err != nil {
				return
			}
			n.running.Go(func() { n.forward(ctx, dialer, node) })
		}
	})
	return nil
}

// Wait returns when all proxies have ended. The nodes must have exited.
func (n *Network) Wait() { n.running.Wait() }

func (n *Network) forward(ctx context.Context, dialer net.Conn, node *devcluster.Node) {
	defer dialer.Close()
	defer context.AfterFunc(ctx, func() { dialer.Close() })()
	var handshake bytes.Buffer
	from, err := peer.ReadJSON[peer.Identity](io.TeeReader(dialer, &handshake), peer.GreetingBytesMax)
	if err != nil {
		return
	}
	target, err := net.Dial("tcp", node.Peer)
	if err != nil {
		return
	}
	n.running.Go(func() { n.relay(ctx, target, io.MultiReader(&handshake, dialer), from.NodeID, node.ID) })
	n.relay(ctx, dialer, target, node.ID, from.NodeID)
}

// relay holds data and closes back while the link is cut, as TCP does when packets are dropped.
func (n *Network) relay(ctx context.Context, destination net.Conn, source io.Reader, from, to int32) {
	defer destination.Close()
	buffer := make([]byte, 32<<10)
	for {
		count, readErr := source.Read(buffer)
		for n.isCut(from, to) {
			if pacing.Sleep(ctx, pollInterval) != nil {
				return
			}
		}
		if _, err := destination.Write(buffer[:count]); err != nil || readErr != nil {
			return
		}
	}
}
