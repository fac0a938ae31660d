package server

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ringlog/cluster"
	"ringlog/internal/base/hostport"
	"ringlog/meta"
)

const (
	defaultPeerPort = 9093
	// clusterReplicas is the default number of replicas and of voters in a cluster.
	clusterReplicas = 3
)

// ClusterConfig makes a broker part of a cluster. Its zero value is a standalone broker.
type ClusterConfig struct {
	// Peers lists the peer addresses of the founding nodes: "host:port" or "ID@host:port", comma-separated.
	Peers string
	// PeerAddr is where this node listens for other nodes.
	PeerAddr string
	// PeerAdvertise is where other nodes connect to it.
	PeerAdvertise string
	// ID, if set, is the id of the only cluster that this node founds, joins or serves.
	ID string
	// Learner keeps this node from being given a vote in the metadata quorum (process.roles=broker).
	Learner bool
}

var clusterSettings = []Setting{
	{Name: "peers", Kafka: "controller.quorum.voters", Default: "none",
		Documentation: "Peer addresses of the cluster's founding nodes, the same on every node: a comma-separated list of host:port or ID@host:port.",
		set:           func(c *Config, value string) error { c.Cluster.Peers = value; return nil }},
	{Name: "controller.quorum.bootstrap.servers", Default: "none",
		Documentation: "Used as peers if that is not set. A new node that it names alone, other than as localhost, founds a cluster that others can join.",
		set: func(c *Config, value string) error {
			setDefault(&c.Cluster.Peers, value)
			c.bootstrapServers = value
			return nil
		}},
	{Name: "peer-addr", Default: "the controller listener, this node's entry in peers, or 127.0.0.1:9093",
		Documentation: "Listen address for the other nodes of a cluster. With process.roles=broker the default is the inter-broker listener's host and the controllers' port.",
		set:           func(c *Config, value string) error { c.Cluster.PeerAddr = value; return nil }},
	{Name: "peer-advertise", Default: "this node's entry in peers, or peer-addr",
		Documentation: "Address at which the other nodes reach this one.",
		set:           func(c *Config, value string) error { c.Cluster.PeerAdvertise = value; return nil }},
	{Name: "cluster-id", Kafka: "cluster.id", Default: "random",
		Documentation: "Id for a new cluster. A data directory or peers with another id are rejected.",
		set:           func(c *Config, value string) error { c.Cluster.ID = value; return nil }},
}

// peering is the resolved ClusterConfig of a node in a cluster.
type peering struct {
	listenerConfig
	seeds    []string
	voters   int32 // see meta.JoinCluster
	founding cluster.Founding
	anyPort  bool // listen was derived, and another port will do
}

// peerEntry is one element of ClusterConfig.Peers.
type peerEntry struct {
	id int32 // -1 if not given
	address
	scheme string // without effect, as in Kafka
}

func parsePeers(text string) (entries []peerEntry, err error) {
	for _, item := range hostport.Split(text) {
		entry := peerEntry{id: -1}
		if id, rest, found := strings.Cut(item, "@"); found {
			number, err := strconv.ParseUint(id, 10, 31)
			if err != nil {
				return nil, fmt.Errorf("%q: %q is not a node id", item, id)
			}
			entry.id, item = int32(number), rest
		}
		if scheme, rest, found := strings.Cut(item, "://"); found {
			entry.scheme, item = strings.ToUpper(scheme), rest
		}
		if entry.address, err = parseAddress(item); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(entries, func(e peerEntry) bool { return e.address == entry.address || e.id >= 0 && e.id == entry.id }) {
			return nil, fmt.Errorf("%q has a duplicate node id or address", text)
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// namesOnlySelf recognizes the quorum settings of a single Kafka node.
func (r *resolved) namesOnlySelf(entries []peerEntry) bool {
	if len(entries) != 1 {
		return len(entries) == 0
	}
	only := entries[0]
	if only.id >= 0 {
		return only.id == r.nodeID
	}
	return only.port == cmp.Or(r.controllerListener.port, defaultPeerPort) && (only.namesLoopback() ||
		slices.ContainsFunc(r.listeners, func(e *listenerConfig) bool { return e.advertise(e.listen).host == only.host }))
}

// resolveCluster sets r.peering unless the broker is standalone, and adds a cluster's defaults to configs.
func (r *resolved) resolveCluster(configs map[string]string) error {
	if id := r.Cluster.ID; id != "" && meta.CheckTopicName(strings.TrimRight(id, "=")) != nil {
		return fmt.Errorf("cluster-id: %q must consist of letters, digits, '.', '_' and '-'", id)
	}
	entries, err := parsePeers(r.Cluster.Peers)
	standalone := r.Cluster.PeerAddr == "" && r.namesOnlySelf(entries) && !r.bootstrapping && (r.role() == meta.RoleCombined || len(entries) == 0)
	if err != nil || standalone {
		return cmp.Or(inSetting("peers", err), r.checkRole(nil))
	}
	r.peering = &peering{voters: clusterReplicas}
	var own address
	for _, entry := range entries {
		if r.peering.seeds = append(r.peering.seeds, entry.String()); entry.id == r.nodeID {
			own = entry.address
		}
	}
	if r.role() == meta.RoleBroker {
		r.peering.voters = 0
	} else if len(entries) >= meta.VotersMax {
		r.peering.voters = meta.VotersMax
	}
	minISR, _ := meta.BrokerConfigKey("min.insync.replicas")
	configs[minISR.Name] = cmp.Or(configs[minISR.Name], minISR.ClusterDefault)
	if len(entries) >= clusterReplicas {
		configs["default.replication.factor"] = cmp.Or(configs["default.replication.factor"], strconv.Itoa(clusterReplicas))
	}
	if r.defaults, err = meta.NewDefaults(configs); err != nil {
		return err
	}
	r.defaults = r.defaults.WithDerived(slices.DeleteFunc(slices.Sorted(maps.Keys(configs)), func(name string) bool { return r.Broker[name] != "" })...)
	if r.bootstrapping && r.isBootstrapServer(entries[0].address) {
		own, r.peering.founding.Alone = entries[0].address, true
	}
	if r.isController() && len(entries) == 1 && own != (address{}) {
		r.peering.founding.Alone = true
	}
	err = cmp.Or(r.resolvePeerAddresses(entries, own), r.checkRole(entries))
	if own != (address{}) {
		r.peering.founding.Own = own.String()
	}
	r.peering.founding.AwaitAbsent = r.Broker[joinTimeoutSetting] == ""
	r.peering.founding.Named = own != address{} || slices.ContainsFunc(entries, func(e peerEntry) bool {
		return e.address == r.peering.listen || e.address == r.peering.advertise(r.peering.listen)
	})
	return err
}

func (r *resolved) resolvePeerAddresses(peers []peerEntry, own address) (err error) {
	p := r.peering
	if r.role() == meta.RoleBroker && len(peers) > 0 && r.Cluster.PeerAddr+r.Cluster.PeerAdvertise == "" && r.controllerListener == (address{}) {
		r.deriveBrokerPeerAddress(peers)
		return nil
	}
	if p.listen, err = addressOr(r.Cluster.PeerAddr, cmp.Or(r.controllerListener, own, address{"127.0.0.1", defaultPeerPort})); err != nil {
		return inSetting("peer-addr", err)
	}
	if slices.ContainsFunc(r.listeners, func(e *listenerConfig) bool { return e.listen.clashes(p.listen) }) {
		return fmt.Errorf("peer-addr: %s is already a Kafka listener: each needs a port of its own", p.listen)
	}
	advertised, _ := parseListeners(r.AdvertisedAddr) // resolveListeners reports errors
	for _, entry := range advertised {
		if r.isControllerListener(entry.name) {
			own = cmp.Or(own, entry.withHostname())
		}
	}
	if p.listen.everywhere() {
		own.host = cmp.Or(own.host, r.defaultPeerHost(peers))
	}
	if p.advertised, err = addressOr(r.Cluster.PeerAdvertise, own); err == nil && p.advertise(p.listen).everywhere() {
		err = errors.New("other nodes cannot connect to a wildcard address")
	}
	return inSetting("peer-advertise", err)
}

func addressOr(text string, fallback address) (address, error) {
	if text == "" {
		return fallback, nil
	}
	return parseAddress(text)
}
