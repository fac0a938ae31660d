package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"ringlog/internal/cluster"
	"ringlog/meta"
)

// relayTimeout bounds how long a peer's handshake waits for this node's disk.
const relayTimeout = 250 * time.Millisecond

// protections says whether this node has each protection.
// Ports that the node does not open are absent, and "clients" stands for all client listeners together.
func (r *resolved) protections() map[string]bool {
	has := map[string]bool{}
	note := func(port, kind string, on bool) {
		others, seen := has[port+"."+kind]
		has[port+"."+kind] = on && (others || !seen)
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
	if r.peering == nil {
		return has
	}
	note("peer", "sasl", r.peerAccess.Key != nil)
	note("peer", "tls", r.peerTLS != nil)
	if r.peerAccess.Key != nil && r.peerFiles != nil { // without SASL, TLS between nodes always requires them
		note("peer", "certificates", r.peerFiles.RequiresCertificate())
	}
	if r.peerAccess.Key == nil && r.toolGuard != nil { // tools may log in on the peer port although nodes do not
		note("controller", "sasl", r.toolsLogIn())
	}
	return has
}

func (r *resolved) checkSecurityApprovals() error {
	_, err := parseApprovals(r.value(meta.RemoveSecurityConfig))
	return err
}

// securityGuard applies a securityPolicy to the records on the disks, in the metadata and in handshakes.
type securityGuard struct {
	node      int32
	clustered bool
	policy    securityPolicy
	save      func() error // writes fileRecord, and fails if no directory has it

	mu        sync.Mutex
	own       securityRecord
	announced securityRecord // by peers
	settled   bool
	found     bool // startup has found an intact record
}

// records returns this node's record and those of the others.
func (g *securityGuard) records(image *meta.Image) (own securityRecord, others []securityRecord) {
	for _, m := range image.Members() {
		if m.ID != g.node {
			others = append(others, parseSecurityRecord(image.RecordedProtections(m.ID)))
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return latestOf(g.own, parseSecurityRecord(image.RecordedProtections(g.node))), others
}

// relayed returns the brokers' states that a dedicated controller keeps for empty brokers. The caller holds g.mu.
func (g *securityGuard) relayed() securityRecord {
	return g.announced.filter(g.policy.relays)
}

func (g *securityGuard) fileRecord() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return latestOf(g.own, g.relayed()).String()
}

// Announce implements cluster.SecurityGuard. It includes removals, so that a new node knows which numbers are used.
func (g *securityGuard) Announce(image *meta.Image) string {
	own, records := g.records(image)
	if records = append(records, own); !image.Finalized(meta.FeatureControllerSettings) {
		g.mu.Lock()
		records = append(records, g.relayed())
		g.mu.Unlock()
	}
	all := latestOf(records...)
	maps.Copy(all, requiredBy(records...))
	return all.String()
}

// NotePeer implements cluster.SecurityGuard.
func (g *securityGuard) NotePeer(announced string) {
	g.mu.Lock()
	before := g.relayed()
	g.announced = latestOf(g.announced, parseSecurityRecord(splitList(announced)).filter(isProtection))
	changed := g.settled && !maps.Equal(before, g.relayed())
	g.mu.Unlock()
	if changed { // the writer logs a failure and retries
		_, _ = within(relayTimeout, func() (struct{}, error) { return struct{}{}, g.save() })
	}
}

// CheckPeer implements cluster.SecurityGuard.
func (g *securityGuard) CheckPeer(announced string) error {
	g.NotePeer(announced)
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.policy.check(g.own, []securityRecord{parseSecurityRecord(splitList(announced))})
}

// Settle implements cluster.SecurityGuard.
func (g *securityGuard) Settle(image *meta.Image) (string, error) {
	own, others := g.records(image)
	g.mu.Lock()
	others = append(others, g.announced)
	if err := g.policy.check(own, others); err != nil {
		g.mu.Unlock()
		return "", err
	}
	g.own, g.settled = g.policy.advance(own, others), true
	record := g.own.String()
	g.mu.Unlock()
	if g.fileRecord() == "" {
		return "", nil
	}
	inMetadata := g.clustered && image.Finalized(meta.FeatureControllerSettings) // committed before the node serves
	if err := g.save(); err != nil && record != own.String() && !inMetadata {
		return "", fmt.Errorf("cannot record this node's changed security in any directory; free some space or repair the disk: %w", err)
	}
	return record, nil
}

func unknownSecurity(damage error) error {
	return fmt.Errorf("cannot tell whether %w: %w; restore the file, or check the SASL, TLS and client certificate settings and delete it", cluster.ErrSecurityRemoved, damage)
}

// load checks what the node has stored. Any intact copy of its record stands in for damaged ones.
func (g *securityGuard) load(files securityRecord, damage error, stored *meta.Image) error {
	own, others := g.records(stored)
	own = latestOf(own, files)
	if g.found = len(own) > 0; damage != nil && !g.found {
		return unknownSecurity(damage)
	}
	g.own, g.announced = own.filter(g.policy.owns), own.filter(g.policy.relays)
	return g.policy.check(own, others)
}

// merge checks and adopts a copy of the node's record that startup has not read.
func (g *securityGuard) merge(record securityRecord) (changed bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	own := latestOf(g.own, record)
	if err := g.policy.check(own, nil); err != nil || maps.Equal(own, g.own) {
		return false, err
	}
	g.own = g.policy.advance(own, nil)
	return true, nil
}

// checkReturnedSecurity stops the node if it lacks what a returned disk records, as a startup with that disk would.
func (s *Server) checkReturnedSecurity(dir string) error {
	record, err := readSecurityFile(dir)
	if errors.Is(err, errSecurityLookup) {
		return err
	} else if err != nil && !s.guard.found {
		return unknownSecurity(err)
	}
	changed, err := s.guard.merge(record)
	if err != nil {
		s.leaveCluster(fmt.Errorf("the disk %s has returned: %w", dir, err))
	} else if changed {
		_ = s.guard.save() // the writers log a failure and retry
	}
	return err
}

// checkStoredSecurity runs before any port is served.
func (s *Server) checkStoredSecurity(context.Context) error {
	c := s.config
	approvals, err := parseApprovals(c.value(meta.RemoveSecurityConfig))
	if err != nil {
		return err
	}
	policy := securityPolicy{c.boolean(meta.KeepSecurityConfig), c.protections(), approvals}
	s.guard = &securityGuard{node: c.nodeID, clustered: c.peering != nil, policy: policy, save: s.securitySaver()}
	files, damage := s.readSecurityFiles()
	return s.guard.load(files, damage, cmp.Or(s.stored, meta.NewImage()))
}
