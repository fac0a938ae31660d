package server

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// The addresses in tools/packaging/container.toml.
const (
	presetListener   = "0.0.0.0:9092"
	presetAdvertised = "localhost:9092"
)

const (
	// advertisedPortListener names the listener of listenOnAdvertisedPort.
	advertisedPortListener = "ADVERTISED"
	privilegedPortMax      = 1023
)

// liftPresets takes the image's addresses out of what its file has set, so that other sources can be told from them.
func (c *Config) liftPresets(file string) {
	if c.image != nil && file == c.image.path(imageConfigFile) && c.KafkaAddr == presetListener && c.AdvertisedAddr == presetAdvertised {
		c.KafkaAddr, c.AdvertisedAddr, c.presetAddresses = "", "", true
	}
}

// ensureImageAddresses fills in the listeners and advertised addresses that the user has left open.
func (c *Config) ensureImageAddresses(variables []variable) {
	if c.isController() || c.keepPresetAddresses() {
		return
	}
	advertised, err := parseListeners(c.AdvertisedAddr)
	if err != nil {
		return // Validate reports it
	}
	if c.KafkaAddr != "" {
		c.advertiseWildcards(advertised)
		return
	}
	if slices.ContainsFunc(advertised, func(entry namedAddress) bool { return entry.name != "" && entry.name != plaintext }) {
		c.KafkaAddr = listenersFor(advertised)
		return
	}
	c.KafkaAddr = presetListener
	if len(advertised) == 0 {
		c.advertiseWildcards(nil)
	} else if slices.ContainsFunc(variables, variable.derivesListeners) {
		c.listenOnAdvertisedPort(advertised[0].address)
	}
}

// keepPresetAddresses gives a node of an earlier image the addresses that it had there, if its settings allow them.
func (c *Config) keepPresetAddresses() bool {
	earlier := *c
	setDefault(&earlier.KafkaAddr, presetListener)
	setDefault(&earlier.AdvertisedAddr, presetAdvertised)
	trial := earlier
	if trial.EnsureDefaults(); !trial.predatesMountedFiles() || trial.Validate() != nil {
		return false
	}
	*c = earlier
	return true
}

// advertiseWildcards gives an address to the listeners on all interfaces that have none: localhost, or in a cluster
// the host name. NAME://:port is left to Kafka's rule.
func (c *Config) advertiseWildcards(advertised []namedAddress) {
	host := "localhost"
	if peers, _ := parsePeers(c.Cluster.Peers); len(peers) > 1 || c.Cluster.Learner {
		host, _ = os.Hostname() // without one, the address is rejected as a wildcard
	}
	listeners, _ := parseListeners(c.KafkaAddr) // Validate reports the errors
	listeners = slices.DeleteFunc(listeners, func(entry namedAddress) bool { return c.isControllerListener(entry.name) })
	for i, entry := range listeners {
		if entry.name == "" {
			listeners[i].name = plaintext
		}
		name := listeners[i].name
		given := slices.ContainsFunc(advertised, func(other namedAddress) bool { return other.name == name || other.name == "" && i == 0 })
		if !given && entry.withHostname().everywhere() {
			c.AdvertisedAddr = strings.TrimLeft(fmt.Sprintf("%s,%s://%s", c.AdvertisedAddr, name, address{host, entry.port}), ",")
		}
	}
}

// listenOnAdvertisedPort adds a second listener for a single advertised address on another port than the preset one.
// Kafka's images listen on that port, but users of earlier Ringlog images have published it as the preset one.
func (c *Config) listenOnAdvertisedPort(at address) {
	if protocol, _ := c.securityProtocol(plaintext); protocol != plaintext || at.port <= privilegedPortMax {
		return
	}
	both := *c
	both.KafkaAddr = fmt.Sprintf("%s,%s://:%d", presetListener, advertisedPortListener, at.port)
	both.AdvertisedAddr = fmt.Sprintf("%s://%s,%s://%[2]s", plaintext, at, advertisedPortListener)
	both.ListenerProtocols += "," + advertisedPortListener + ":" + plaintext
	trial := both
	if trial.EnsureDefaults(); trial.Validate() == nil { // the port is not taken
		*c = both
	}
}
