package server

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"ringlog/frontend/security"
	"ringlog/internal/base/hostport"
)

const (
	protocolMapSetting         = "listener.security.protocol.map"
	controllerListenersSetting = "controller.listener.names"

	// plaintext is a security protocol, and the name of a listener given as plain host:port.
	plaintext = "PLAINTEXT"
)

var securityProtocols = []string{plaintext, "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

var errAdvertise = errors.New("clients cannot connect to a wildcard address: set advertised-addr (advertised.listeners) to an address they can reach")

// listenerConfig is one entry of the listeners setting.
type listenerConfig struct {
	name       string // upper case
	protocol   string // one of securityProtocols
	listen     address
	advertised address // zero: the same as listen
	guard      *security.Listener
}

// advertise returns the address that clients are given when the listener is bound to bound.
func (e *listenerConfig) advertise(bound address) address {
	return address{host: cmp.Or(e.advertised.host, e.listen.host), port: cmp.Or(e.advertised.port, bound.port)}
}

// namedAddress is "NAME://host:port", or "host:port" with an empty name.
type namedAddress struct {
	name string
	address
}

// splitList splits a comma-separated setting and drops empty items.
func splitList(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

func parseListeners(text string) ([]namedAddress, error) {
	list, err := parseListenerItems(hostport.Split(text))
	if byCommas, commasErr := parseListenerItems(splitList(text)); err != nil && commasErr == nil { // a host has a space
		return byCommas, nil
	}
	return list, err
}

func parseListenerItems(items []string) (list []namedAddress, err error) {
	for _, item := range items {
		var entry namedAddress
		if name, rest, found := strings.Cut(item, "://"); found {
			entry.name, item = strings.ToUpper(name), rest
		}
		if entry.address, err = parseAddress(item); err != nil {
			return nil, err
		}
		name := cmp.Or(entry.name, plaintext)
		if slices.ContainsFunc(list, func(other namedAddress) bool { return cmp.Or(other.name, plaintext) == name }) {
			return nil, fmt.Errorf("more than one listener is named %s; write each as NAME://host:port with its own name", name)
		}
		list = append(list, entry)
	}
	return list, nil
}

func (c *Config) isControllerListener(name string) bool {
	return slices.Contains(splitList(strings.ToUpper(c.ControllerListenerNames)), name)
}

// securityProtocol returns the protocol of a listener. It is never guessed for a client listener.
func (c *Config) securityProtocol(listener string) (string, error) {
	protocol := listener
	if c.isControllerListener(listener) && !slices.Contains(securityProtocols, listener) {
		protocol = plaintext
	}
	for _, item := range splitList(strings.ToUpper(c.ListenerProtocols)) {
		name, mapped, _ := strings.Cut(item, ":")
		if mapped = strings.TrimSpace(mapped); !slices.Contains(securityProtocols, mapped) {
			return "", fmt.Errorf("%s: %q is not NAME:PROTOCOL with one of %s", protocolMapSetting, item, strings.Join(securityProtocols, ", "))
		}
		if strings.TrimSpace(name) == listener {
			protocol = mapped
		}
	}
	if !slices.Contains(securityProtocols, protocol) {
		return "", fmt.Errorf("listener %s has no security protocol: add %[1]s:PLAINTEXT to %s", listener, protocolMapSetting)
	}
	return protocol, nil
}

// resolveListeners fills in the client and controller listeners.
func (r *resolved) resolveListeners() error {
	r.listenerConfig = &listenerConfig{}
	listenErr := r.resolveBindAddresses()
	advertiseErr := r.resolveAdvertised()
	if listenErr == nil && advertiseErr == nil {
		for _, e := range r.listeners {
			if e.advertise(e.listen).everywhere() {
				listenErr = fmt.Errorf("%q: %w", e.listen, errAdvertise)
			}
		}
	}
	return errors.Join(inSetting("kafka-addr", listenErr), inSetting("advertised-addr", advertiseErr))
}

// inSetting prefixes a non-nil error with the setting or source that it concerns.
func inSetting(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

func (r *resolved) resolveBindAddresses() error {
	entries, err := parseListeners(r.KafkaAddr)
	if err != nil {
		return err
	}
	for i, entry := range entries {
		e := &listenerConfig{name: cmp.Or(entry.name, plaintext), listen: entry.address}
		if e.protocol, err = r.securityProtocol(e.name); err != nil {
			return err
		}
		if slices.ContainsFunc(entries[:i], func(other namedAddress) bool { return other.clashes(e.listen) }) {
			return fmt.Errorf("%s is used twice: each listener needs a port of its own", e.listen)
		}
		if entry.host == "" {
			e.advertised = entry.withHostname()
		}
		if r.isControllerListener(e.name) {
			r.controllerListener = cmp.Or(r.controllerListener, e.listen)
		} else {
			r.listeners = append(r.listeners, e)
		}
	}
	if len(r.listeners) > 0 {
		r.listenerConfig = r.listeners[0]
	} else if !r.isController() {
		return fmt.Errorf("%q has no listener for clients; a node without one needs process.roles=controller", r.KafkaAddr)
	}
	return nil
}

// withHostname applies Kafka's rule that NAME://:port advertises the machine's host name.
func (n namedAddress) withHostname() address {
	if n.name != "" && n.host == "" {
		n.host, _ = os.Hostname() // without one, the address is rejected as a wildcard
	}
	return n.address
}

func (r *resolved) resolveAdvertised() error {
	entries, err := parseListeners(r.AdvertisedAddr)
	for _, entry := range entries {
		at := slices.IndexFunc(r.listeners, func(e *listenerConfig) bool { return entry.name == "" || entry.name == e.name })
		switch advertised := entry.withHostname(); {
		case r.isControllerListener(entry.name):
		case advertised.everywhere():
			return fmt.Errorf("%q: %w", advertised, errAdvertise)
		case at >= 0:
			r.listeners[at].advertised = advertised
		case r.listenerConfig.name != "": // otherwise the listeners themselves are invalid
			return fmt.Errorf("listener %s is not in kafka-addr (listeners) %q", entry.name, r.KafkaAddr)
		}
	}
	return err
}

// describeListeners returns listeners and advertised.listeners in Kafka's notation. The latter is
// empty if every listener advertises its bind address.
func (r *resolved) describeListeners() (listeners, advertised string) {
	var bound, public []string
	for _, e := range r.listeners {
		bound = append(bound, e.name+"://"+e.listen.String())
		if e.advertised != (address{}) {
			public = append(public, e.name+"://"+e.advertised.String())
		}
	}
	return strings.Join(bound, ","), strings.Join(public, ",")
}
