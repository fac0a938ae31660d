package security

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A port without settings of its own is as strict as the strictest Kafka listener. That listener gives it the key store,
// the trust store and the users. What another listener has in addition is added: encryption, the restriction to TLS 1.3
// and a shorter lifetime of sessions. SASL and a required certificate are two forms of one protection, a login, so a
// port needs both only if one listener does.

// Port describes a listener for inheritance.
type Port struct {
	Name string
	// Protocol is one of Kafka's security protocols. For the port that inherits, it is empty unless the operator has chosen one.
	Protocol string
	// Exposed says that other machines can reach the port.
	Exposed bool
	// Guard is nil for the port that inherits, and for a listener whose settings are invalid.
	Guard *Listener
}

func hasTLS(protocol string) bool { return strings.HasSuffix(protocol, "SSL") }

func hasSASL(protocol string) bool { return strings.HasPrefix(protocol, "SASL") }

// clientAuthOf returns how a listener treats client certificates.
func (s scope) clientAuthOf(protocol string) tls.ClientAuthType {
	switch {
	case !hasTLS(protocol):
		return tls.NoClientCert
	case hasSASL(protocol):
		return clientAuthModes[s.override(clientAuth)] // as in Kafka (KIP-684)
	}
	return clientAuthModes[s.get(clientAuth)]
}

// strictness lists what makes a listener the model for a port, the most important first.
func (s Settings) strictness(listener, port Port) []bool {
	protocol := listener.Protocol
	coversPort := (hasTLS(protocol) || !hasTLS(port.Protocol)) && (hasSASL(protocol) || !hasSASL(port.Protocol))
	if coversPort && port.Protocol != "" { // only the layers that the port uses count
		protocol = port.Protocol
	}
	in := scope{s, []string{listener.Name}}
	certificates := in.clientAuthOf(protocol)
	requiresCertificate := certificates == tls.RequireAndVerifyClientCert
	return []bool{
		coversPort,
		hasSASL(protocol) || requiresCertificate,
		!listener.Guard.AcceptsUnsigned(),
		hasTLS(protocol),
		hasSASL(protocol) && requiresCertificate,
		listener.Exposed && port.Exposed, // credentials for a loopback listener are not meant for other machines
		hasSASL(listener.Protocol),
		hasTLS(listener.Protocol),
		certificates != tls.NoClientCert,
		hasTLS(protocol) && in.clearable(cipherSuites) != "",
	}
}

// StrictestFirst returns the listeners in the order in which they are models for a port. Equals keep their order.
func (s Settings) StrictestFirst(listeners []Port, port Port) []Port {
	return slices.SortedStableFunc(slices.Values(listeners), func(a, b Port) int {
		return slices.CompareFunc(s.strictness(a, port), s.strictness(b, port), trueFirst)
	})
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// Inherit returns the arguments of NewListener for a port, and the settings to call it on.
func (s Settings) Inherit(listeners []Port, port Port) (settings Settings, protocol string, names []string) {
	listeners = s.StrictestFirst(listeners, port)
	model := Port{Protocol: "PLAINTEXT"}
	if len(listeners) > 0 {
		model = listeners[0]
	}
	protocol, names = cmp.Or(port.Protocol, model.Protocol), []string{port.Name, model.Name}
	encrypts := slices.ContainsFunc(listeners, func(l Port) bool { return hasTLS(l.Protocol) })
	if port.Protocol == "" && hasSASL(protocol) && encrypts {
		protocol = "SASL_SSL"
	}
	for _, hasLayer := range []func(string) bool{hasTLS, hasSASL} {
		at := slices.IndexFunc(listeners, func(l Port) bool { return hasLayer(l.Protocol) })
		if hasLayer(protocol) && at > 0 {
			names = append(names, listeners[at].Name)
		}
	}
	return s.withRestrictionsOf(listeners, port.Name), protocol, names
}

// withRestrictionsOf gives a port the narrowest TLS versions and session lifetime of all listeners, unless it has its own.
func (s Settings) withRestrictionsOf(listeners []Port, port string) Settings {
	settings := Settings{}
	maps.Copy(settings, s)
	setDefault := func(setting, value string) {
		name := normalize(listenerPrefix + port + "." + setting)
		settings[name] = cmp.Or(settings[name], value)
	}
	var lifetimes []time.Duration
	for _, l := range listeners {
		versions := split(scope{s, []string{l.Name}}.get(tlsVersions), ",")
		if hasTLS(l.Protocol) && !slices.Contains(versions, "TLSv1.2") {
			setDefault(tlsVersions, "TLSv1.3")
		}
		if l.Guard != nil && l.Guard.lifetime > 0 {
			lifetimes = append(lifetimes, l.Guard.lifetime)
		}
	}
	if len(lifetimes) > 0 {
		setDefault(reauthMillis, strconv.FormatInt(slices.Min(lifetimes).Milliseconds(), 10))
	}
	return settings
}
