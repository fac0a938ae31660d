package drill

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync/atomic"

	"ringlog/internal/cluster/peer"
	"ringlog/internal/drill/devcluster"
)

// network is the state of the proxies that carry peer traffic. They let an
// unprivileged user partition a cluster.
type network struct {
	isolated atomic.Int32 // node id; 0 is none
}

// proxy makes the node advertise a proxy as its peer address.
func (r *Run) proxy(node *devcluster.Node) {
	listener, err := net.Listen("tcp", r.options.Cluster.ProxyAddress(node))
	if err != nil {
		r.abort(err)
		return
	}
	node.PeerAdvertised = listener.Addr().String()
	r.onClose(func() { listener.Close() })
	r.background.Go(func() {
		for {
			dialer, err := listener.Accept()
			if err != nil {
				return
			}
			r.background.Go(func() { r.forward(dialer, node) })
		}
	})
}

func (r *Run) forward(dialer net.Conn, node *devcluster.Node) {
	defer dialer.Close()
	defer context.AfterFunc(r.ctx, func() { dialer.Close() })()
	var handshake bytes.Buffer
	from, err := peer.ReadJSON[peer.Identity](io.TeeReader(dialer, &handshake), peer.GreetingBytesMax)
	if err != nil {
		return
	}
	target, err := net.Dial("tcp", node.Peer)
	if err != nil {
		return
	}
	r.background.Go(func() { r.relay(target, io.MultiReader(&handshake, dialer), from.NodeID, node.ID) })
	r.relay(dialer, target, node.ID, from.NodeID)
}

// relay holds data and closes back while either end is isolated, as TCP does when packets are dropped.
func (r *Run) relay(destination net.Conn, source io.Reader, from, to int32) {
	defer destination.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, readErr := source.Read(buffer)
		for id := r.network.isolated.Load(); id == from || id == to; id = r.network.isolated.Load() {
			if devcluster.Sleep(r.ctx, sendInterval) != nil {
				return
			}
		}
		if _, err := destination.Write(buffer[:n]); err != nil || readErr != nil {
			return
		}
	}
}
