package server

import (
	"errors"
	"strings"

	"ringlog/raftctl"
)

// resolveBootstrap reconsiders a broker that is standalone because controller.quorum.bootstrap.servers names only
// itself. Kafka's first controller is configured that way, and expects others to join. The result depends on the data
// directory, so it is not part of resolve.
func (r *resolved) resolveBootstrap() (*resolved, error) {
	entries, _ := parsePeers(r.bootstrapServers)
	if r.peering != nil || r.Cluster.Peers != r.bootstrapServers || len(entries) != 1 || strings.EqualFold(entries[0].host, "localhost") {
		return r, nil
	}
	stored, err := raftctl.Inspect(raftctl.Path(r.DataDir))
	clustered := markedForRejoin(r.DataDir) || err == nil && stored.Image.Clustered()
	if err != nil && !errors.Is(err, raftctl.ErrMissing) && !clustered {
		return r, nil // startup reports the error
	}
	config := r.Config
	config.bootstrapping = true
	var reason error
	switch {
	case err == nil && !clustered:
		reason = errors.New("the data directory is that of a standalone broker; set peer-addr to turn it into a cluster")
	case r.controllerListener == address{}:
		reason = errors.New("there is no peer port; add a controller listener or set peer-addr")
	case !clustered && !r.isBootstrapServer(entries[0].address) && !r.isLoopbackNeighbor(entries[0].address):
		reason = errors.New("it is a loopback address on which the controller listener does not listen")
	default:
		var member *resolved
		if member, reason = config.resolve(); reason == nil || clustered {
			return member, reason
		}
	}
	r.Logger.Warn("running standalone: other nodes cannot join through controller.quorum.bootstrap.servers", "reason", reason)
	return r, nil
}

// isBootstrapServer tells this node from its neighbors on other loopback addresses, which namesOnlySelf does not.
func (r *resolved) isBootstrapServer(server address) bool {
	return !server.namesLoopback() || server.clashes(r.controllerListener)
}

// isLoopbackNeighbor reports whether a loopback server and this node can be two nodes of a cluster on one machine.
func (r *resolved) isLoopbackNeighbor(server address) bool {
	isIPv6 := func(a address) bool { return strings.Contains(a.listens(), ":") }
	return r.controllerListener.namesLoopback() && isIPv6(server) == isIPv6(r.controllerListener)
}
