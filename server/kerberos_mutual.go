package server

import (
	"errors"
	"fmt"
	"slices"

	"ringlog/frontend/security"
)

const javaMutualProperty = "javax.security.sasl.server.authentication=true"

var errMutualUnset = fmt.Errorf("GSSAPI without TLS lets an eavesdropper reuse logins: use SASL_SSL; or set %[1]s=true and give Java clients %[2]s; "+
	"or set %[1]s=false to accept the risk, as Kafka does", security.KerberosMutual, javaMutualProperty)

// exposedKerberosPorts returns the ports without TLS that accept Kerberos logins without mutual authentication.
// The admin port and added frontends have no SASL exchange, whatever mechanisms they inherit.
func (r *resolved) exposedKerberosPorts() []*listenerConfig {
	ports := append(slices.Clone(r.listeners), r.native)
	if r.toolGuard != nil {
		ports = append(ports, &listenerConfig{name: r.toolListener(), listen: r.peering.listen, advertised: r.peering.advertised, guard: r.toolGuard})
	}
	return slices.DeleteFunc(ports, func(e *listenerConfig) bool { return e == nil || !e.guard.ExposesKerberosLogins() })
}

// remoteKerberosPorts returns the exposed ports whose logins may cross a network.
func (r *resolved) remoteKerberosPorts() []*listenerConfig {
	return slices.DeleteFunc(r.exposedKerberosPorts(), func(e *listenerConfig) bool {
		return e.listen.loopback() && e.advertise(e.listen).namesLoopback()
	})
}

// resolveMutualKerberos allows remoteKerberosPorts only if the operator has asked for them.
func (r *resolved) resolveMutualKerberos() error {
	if r.security[security.KerberosMutual] == "false" {
		return nil
	}
	var faults []error
	for _, e := range r.remoteKerberosPorts() {
		if e.guard == r.toolGuard { // releases that served no tools on the peer port started with this configuration
			e.guard.RequireMutualKerberos()
			r.toolsMutual = true
		} else {
			faults = append(faults, inSetting("listener "+e.name, errMutualUnset))
		}
	}
	return errors.Join(faults...)
}

func (r *resolved) kerberosWarnings() (all []SettingWarning) {
	const remedy = "use SASL_SSL, or give Java clients " + javaMutualProperty + " and set this to true"
	if r.toolsMutual {
		all = append(all, SettingWarning{Setting: security.KerberosMutual, Problem: "listener " + r.toolListener() + " has GSSAPI without TLS, and this setting is not given",
			Consequence: "it rejects Kerberos logins without mutual authentication (Java's default)",
			Remedy:      remedy + "; false accepts such logins, as Kafka does"})
	}
	for _, e := range r.remoteKerberosPorts() {
		all = append(all, SettingWarning{Setting: security.KerberosMutual, Problem: "listener " + e.name + " has no TLS and accepts Kerberos logins without mutual authentication",
			Consequence: "an eavesdropper can use such a login before it arrives, at another broker with the same key, or after a restart if the client's clock is ahead",
			Remedy:      remedy})
	}
	return all
}
