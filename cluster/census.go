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

// Census probes the recorded addresses of all members, from outside the cluster. A silent member accepts no connection,
// which does not show that it has stopped: a firewall can drop or reject the probe. Neither list has the members at whose
// address an empty node or one of another cluster responds.
func Census(ctx context.Context, image *meta.Image) (responders []Responder, silent []meta.Member, err error) {
	members := image.Members()
	addresses := make([]string, len(members))
	for i, m := range members {
		addresses[i] = m.PeerAddress
	}
	for i, found := range Probe(ctx, addresses) {
		if !found.Open {
			silent = append(silent, members[i])
		} else if !found.Identified || found.ClusterID == image.ClusterID {
			responders = append(responders, Responder{Member: members[i], Identified: found.Identified, OtherGeneration: found.Identified && found.Generation != image.Generation()})
		}
	}
	return responders, silent, ctx.Err()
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
