package cluster

import (
	"context"
	"errors"
	"net"
	"sync"

	"ringlog/cluster/peer"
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
	members := image.Members()
	addresses := make([]string, len(members))
	for i, m := range members {
		addresses[i] = m.PeerAddress
	}
	var responders []Responder
	for i, found := range Probe(ctx, addresses) {
		if found.Open && (!found.Identified || found.ClusterID == image.ClusterID) {
			responders = append(responders, Responder{Member: members[i], Identified: found.Identified, OtherGeneration: found.Identified && found.Generation != image.Generation()})
		}
	}
	return responders, ctx.Err()
}

// Port is what a probe has found at a peer address.
type Port struct {
	peer.Identity
	// Open says that it accepts connections. Identified is as in Responder.
	Open, Identified bool
}

// Probe asks who runs at each address, from outside the cluster. An empty address counts as closed.
func Probe(ctx context.Context, addresses []string) []Port {
	transport := peer.New(peer.Options{Self: func() peer.Identity { return peer.Identity{NodeID: -1, Level: int16(meta.LevelMax)} }})
	ports := make([]Port, len(addresses))
	var probes sync.WaitGroup
	for i, address := range addresses {
		if address == "" {
			continue
		}
		probes.Go(func() {
			conn, found, err := transport.Connect(ctx, address, channelProbe)
			if err == nil {
				_ = conn.Close()
			}
			failed, ok := errors.AsType[*net.OpError](err)
			ports[i] = Port{Identity: found, Open: !ok || failed.Op != "dial", Identified: found != peer.Identity{}}
		})
	}
	probes.Wait()
	return ports
}
