package opstest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// forwardExcept returns an address that leads to a peer port, except for the node whose id is in excluded.
func forwardExcept(t *testing.T, target string, excluded *atomic.Int32) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	forward := func(conn net.Conn) {
		defer conn.Close()
		var read bytes.Buffer
		var from struct{ NodeID int32 }
		handshake := io.TeeReader(conn, &read)
		_, _ = io.CopyN(io.Discard, handshake, 8) // the frame's length and checksum
		if json.NewDecoder(handshake).Decode(&from) != nil || from.NodeID == excluded.Load() {
			return
		}
		if node, err := net.Dial("tcp", target); err == nil {
			go func() { _, _ = io.Copy(node, io.MultiReader(&read, conn)); _ = node.Close() }()
			_, _ = io.Copy(conn, node)
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go forward(conn)
		}
	}()
	return listener.Addr().String()
}

func TestRolloutWaitsUntilEveryVoterReachesTheNewAddress(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	for _, n := range s.Nodes {
		awaitProbe(t, n, "/insyncz", 200, "in sync")
	}
	metadata, err := kadm.NewClient(s.client()).BrokerMetadata(t.Context())
	must(t, err)
	at := int(metadata.Controller) - 1
	controller, moved, stale := s.Nodes[at], s.Nodes[(at+1)%3], s.Nodes[(at+2)%3]
	var excluded atomic.Int32
	excluded.Store(int32(stale.ID))
	must(t, moved.Stop())
	moved.Argv = append(moved.Argv, "--peer-addr", s.spare.Peer, "--peer-advertise", forwardExcept(t, s.spare.Peer, &excluded))
	must(t, moved.Start(t.Context()))
	reason := fmt.Sprintf("node %d has no connection to node %d", stale.ID, moved.ID)
	awaitProbe(t, moved, "/insyncz", 503, reason)
	awaitProbe(t, controller, "/restartz", 503, reason)
	awaitProbe(t, stale, "/insyncz", 200, "in sync")

	excluded.Store(-1)
	awaitProbe(t, moved, "/insyncz", 200, "in sync")
	awaitProbe(t, controller, "/restartz", 200, "safe to stop one node")
}
