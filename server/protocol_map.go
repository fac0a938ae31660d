package server

// An entry of listener.security.protocol.map may name a listener that the node lacks, because nodes with different roles
// or ports share one file. So an entry stops the startup only if it looks like a misspelling of a port that it leaves
// less protected than it asks for. Other entries get a warning.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/meta"
)

// reservedListeners are correct names whether or not the node opens those ports.
var reservedListeners = slices.Concat(securityProtocols, []string{"CONTROLLER", adminListener, peerListener, "NATIVE", httpListener})

// protocolEntries returns the protocol map by listener name.
func (c *Config) protocolEntries() map[string]string {
	entries := map[string]string{}
	for _, item := range splitList(strings.ToUpper(c.ListenerProtocols)) {
		name, protocol, _ := strings.Cut(item, ":")
		entries[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	return entries
}

// strayEntry is an entry for a listener that the node lacks.
type strayEntry struct {
	name, protocol string
	// weaker are the open ports that have no entry of their own, and lack the TLS or SASL of this one.
	weaker []string
}

// strayEntries requires r.protocols.
func (r *resolved) strayEntries() (all []strayEntry) {
	entries, ports := r.protocolEntries(), r.openPorts()
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		_, exists := r.protocols[name]
		unopened := slices.ContainsFunc(r.unopened, func(listener string) bool { return strings.HasPrefix(listener, name+"://") })
		if exists || unopened || slices.Contains(reservedListeners, name) {
			continue
		}
		stray := strayEntry{name: name, protocol: entries[name]}
		for _, port := range ports {
			if entries[port] == "" && lacksLayer(r.protocols[port], stray.protocol) {
				stray.weaker = append(stray.weaker, port)
			}
		}
		all = append(all, stray)
	}
	return all
}

// openPorts returns the listener names of the ports that the node opens.
func (r *resolved) openPorts() (names []string) {
	for _, e := range r.clientEndpoints() {
		names = append(names, e.name)
	}
	if r.AdminAddr != AdminOff {
		names = append(names, adminListener)
	}
	if r.peering != nil {
		names = append(names, splitList(strings.ToUpper(peerListener+","+r.ControllerListenerNames))...)
	}
	return names
}

func lacksLayer(protocol, wanted string) bool {
	return slices.ContainsFunc([]string{"SASL", "SSL"}, func(layer string) bool {
		return strings.Contains(wanted, layer) && !strings.Contains(protocol, layer)
	})
}

// isMisspelling allows one wrong letter in a short name, two in a long one, or letters in the wrong order.
func isMisspelling(name, correct string) bool {
	sorted := func(text string) []byte { return slices.Sorted(slices.Values([]byte(text))) }
	return meta.EditDistance(name, correct) <= min(2, len(correct)/3) || slices.Equal(sorted(name), sorted(correct))
}

// checkProtocolMap rejects entries that were meant for a port of this node.
func (r *resolved) checkProtocolMap() error {
	var faults []error
	for _, stray := range r.strayEntries() {
		for _, port := range stray.weaker {
			if isMisspelling(stray.name, port) {
				protocol := cmp.Or(r.protocols[port], plaintext)
				faults = append(faults, fmt.Errorf("%s: no listener is named %s, so %s would use %s: write %[3]s:%[5]s, or add %[3]s:%[4]s if the entry is for other nodes",
					protocolMapSetting, stray.name, port, protocol, stray.protocol))
			}
		}
	}
	return errors.Join(faults...)
}

// protocolMapWarnings covers the other stray entries, if they may have been meant for a port that serves records.
func (r *resolved) protocolMapWarnings() (all []SettingWarning) {
	servesRecords := func(port string) bool {
		isClients := slices.ContainsFunc(r.clientEndpoints(), func(e *listenerConfig) bool { return e.name == port })
		return isClients || port == adminListener && r.adminIsExposed() && !r.isController()
	}
	for _, stray := range r.strayEntries() {
		ports := slices.DeleteFunc(stray.weaker, func(port string) bool { return !servesRecords(port) })
		if len(ports) > 0 {
			all = append(all, SettingWarning{Setting: protocolMapSetting, Problem: "no listener of this node is named " + stray.name,
				Consequence: stray.protocol + " does not apply to " + strings.Join(ports, ", "),
				Remedy:      "correct the name, or if the entry is for other nodes, give each of these ports an entry of its own"})
		}
	}
	return all
}
