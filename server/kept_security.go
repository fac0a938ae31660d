package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/meta"
)

var errSecurityRemoved = errors.New("this configuration would turn off security")

// keptProtections says whether this node has each protection that ringlog.keep.security names, by PORT.PROTECTION.
// An unset one names all, because it is likely to go missing together with the security settings.
// Ports that the node does not open are absent, and "clients" stands for all client listeners together.
func (r *resolved) keptProtections() map[string]bool {
	kept, has := splitList(strings.ToLower(r.value(meta.KeepSecurityConfig))), map[string]bool{}
	note := func(port, protection string, on bool) {
		if name := port + "." + protection; len(kept) == 0 || slices.Contains(kept, protection) {
			others, seen := has[name]
			has[name] = on && (others || !seen)
		}
	}
	noteProtocol := func(port, protocol string) {
		note(port, "sasl", strings.HasPrefix(protocol, "SASL"))
		note(port, "tls", strings.HasSuffix(protocol, "SSL"))
	}
	for _, e := range r.clientEndpoints() {
		noteProtocol("clients", e.protocol)
		note("clients", "certificates", e.guard.RequiresCertificate())
	}
	if r.AdminAddr != AdminOff {
		noteProtocol("admin", r.protocols[adminListener])
		note("admin", "certificates", r.AdminRequireCertificate || r.adminSecurity.RequiresCertificate())
	}
	note("peer", "sasl", r.peerAccess.Key != nil)
	note("peer", "tls", r.peerTLS != nil)
	if r.peerAccess.Key != nil && r.peerFiles != nil { // without SASL, TLS between nodes always requires them
		note("peer", "certificates", r.peerFiles.RequiresCertificate())
	}
	return has
}

// recordedProtections returns the value of meta.ProtectionsSetting.
func (r *resolved) recordedProtections() string {
	var names []string
	for name, on := range r.keptProtections() {
		if on && r.value(meta.KeepSecurityConfig) != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ",")
}

// checkKeptSecurity fails if any member has recorded a protection that this node is to keep but lacks.
func (r *resolved) checkKeptSecurity(image *meta.Image) error {
	has := r.keptProtections()
	for _, m := range image.Members() {
		lacking := slices.DeleteFunc(image.RecordedProtections(m.ID), func(name string) bool {
			on, kept := has[name]
			return on || !kept
		})
		if len(lacking) > 0 {
			return fmt.Errorf("%w that node %d last had (%s); restore the settings, or if you intend this, set %s to what stays or to off (with Helm, set removeSecurity)",
				errSecurityRemoved, m.ID, strings.Join(lacking, ", "), meta.KeepSecurityConfig)
		}
	}
	return nil
}

// checkCurrentSecurity covers a node whose stored metadata was empty or outdated.
func (r *resolved) checkCurrentSecurity(image *meta.Image) error {
	if r.recordedProtections() != "" && !image.Finalized(meta.FeatureControllerSettings) {
		r.Logger.Warn("ringlog.keep.security has no effect until the upgrade is finalized", "reason", image.Explain(meta.FeatureControllerSettings))
	}
	return r.checkKeptSecurity(image)
}

func (r *resolved) checkKeepSecuritySetting() error {
	if r.peering == nil && r.value(meta.KeepSecurityConfig) != "" {
		return fmt.Errorf("%s would have no effect: it needs a cluster, which may have one node; set peer-addr", meta.KeepSecurityConfig)
	}
	return nil
}
