package cluster

import (
	"context"
	"errors"
	"net"
	"sync"

	"ringlog/internal/cluster/peer"
	"ringlog/meta"
)

// Responder is a member at whose recorded address a node of the cluster is, or may be, running.
type Responder struct {
	meta.Member
	// Identified is false if the port accepts connections but completes no plaintext handshake, as a port with TLS
	// or a paused process does.
	Identified bool
	// OtherGeneration is set if the node belongs to another generation than the image.
	OtherGeneration bool
}

// Census probes the recorded addresses of all members, from outside the cluster. It leaves out nodes that are
// unreachable, empty or of another cluster.
func Census(ctx context.Context, image *meta.Image) ([]Responder, error) {
	transport := peer.New(peer.Options{Self: func() peer.Identity { return peer.Identity{NodeID: -1, Level: int16(meta.LevelMax)} }})
	results := make([]*Responder, len(image.Members()))
	var probes sync.WaitGroup
	for i, m := range image.Members() {
		if m.PeerAddress == "" {
			continue
		}
		probes.Go(func() {
			conn, found, err := transport.Connect(ctx, m.PeerAddress, channelProbe)
			if err == nil {
				_ = conn.Close()
			}
			identified := found != peer.Identity{}
			if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" || identified && found.ClusterID != image.ClusterID {
				return
			}
			results[i] = &Responder{Member: m, Identified: identified, OtherGeneration: identified && found.Generation != image.Generation()}
		})
	}
	probes.Wait()
	var responders []Responder
	for _, r := range results {
		if r != nil {
			responders = append(responders, *r)
		}
	}
	return responders, ctx.Err()
}
