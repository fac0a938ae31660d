package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"

	"ringlog/meta"
)

// protections says whether this node has each protection.
// Ports that the node does not open are absent, and "clients" stands for all client listeners together.
// What the admin port lacks is absent too while no other machine could take advantage of that. The record then stays
// as it is, and applies again when the port is exposed.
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
		note("clients", "login", e.guard.Authenticates())
		note("clients", "acls", r.authority.Enforcing())
		has[clientAnyLogin] = has[clientAnyLogin] || e.guard.Authenticates()
	}
	if r.AdminAddr != AdminOff {
		noteProtocol("admin", r.protocols[adminListener])
		note("admin", "certificates", r.AdminRequireCertificate || r.adminSecurity.RequiresCertificate())
		for _, kind := range protectionKinds {
			needless := !r.adminIsExposed() || kind == "tls" && r.AdminTLSProxy && !r.adminIsRemote()
			if needless && !has["admin."+kind] {
				delete(has, "admin."+kind)
			}
		}
	}
	if r.peering == nil {
		return has
	}
	note("peer", "sasl", r.peerAccess.Key != nil)
	note("peer", "tls", r.peerTLS != nil)
	if r.peerFiles != nil { // without SASL, TLS between nodes always requires them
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
//
// A record is shared if the settings ask for one, or once did: it is then in the metadata, and binds every node. A record
// that only the default has made stays on the node's disks. Members can therefore differ, and security can be added to one
// at a time. Besides the node itself, it binds only newcomers, and only for client listeners.
type securityGuard struct {
	node   int32
	policy securityPolicy
	found  bool         // startup has found an intact file
	save   func() error // writes fileRecord, and fails unless it is durable in the metadata directory
	// newcomer says that the node's stored metadata has no registration of it.
	newcomer bool

	mu        sync.Mutex
	own       securityRecord
	notes     securityRecord // see unenforcedPrefix
	announced securityRecord // by peers
	settled   bool           // Settle has passed its checks
	shared    bool           // the metadata has, or had, this node's record
	complete  bool           // own was advanced with meta.FeatureDefaultSecurity
	version2  bool           // meta.FeatureSecurityNotes is finalized
}

// newcomerPrefix marks the elements of a handshake that bind only a newcomer. Older releases ignore them.
const newcomerPrefix = "new."

var newcomerProtections = []string{clientACLs, clientLogin, "clients.certificates", "clients.sasl", "clients.tls"}

// records returns this node's record and those of the others.
func (g *securityGuard) records(image *meta.Image) (own securityRecord, others []securityRecord) {
	for _, m := range image.Members() {
		if m.ID != g.node {
			others = append(others, parseSecurityRecord(image.RecordedProtections(m.ID)))
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	recorded := image.RecordedProtections(g.node)
	g.shared = g.shared || len(recorded) > 0
	return latestOf(g.own, parseSecurityRecord(recorded)), others
}

// shares requires g.mu.
func (g *securityGuard) shares() bool { return g.shared || g.policy.records() }

// check is securityPolicy.check, except that a record which is not shared lets one kind of login replace another. It requires g.mu.
func (g *securityGuard) check(own securityRecord, others []securityRecord) error {
	if !g.shares() {
		own = g.policy.withoutReplaced(own)
	}
	return g.policy.check(own, others)
}

func (g *securityGuard) fileRecord() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return latestOf(g.own, g.notes).String()
}

func (g *securityGuard) fileText() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return encodeSecurityFile(latestOf(g.own, g.notes), g.version2)
}

// Announce implements cluster.SecurityGuard. It includes removals, so that a new node knows which numbers are used.
func (g *securityGuard) Announce(image *meta.Image) string {
	own, records := g.records(image)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shares() {
		records = append(records, own.forPeers())
	}
	all := latestOf(records...)
	maps.Copy(all, requiredBy(records...))
	awaitsFinalization := g.policy.byDefault && g.settled && len(own) == 0
	for _, name := range newcomerProtections {
		if g.policy.has[name] && (own[name].on || awaitsFinalization) {
			all[newcomerPrefix+name] = protectionState{own[name].number, true}
		}
	}
	return all.String()
}

// CheckPeer implements cluster.SecurityGuard.
func (g *securityGuard) CheckPeer(announced string) error {
	record := parsePeerRecord(announced)
	if g.newcomer && (g.policy.byDefault || g.policy.keep) {
		all, forNewcomers := parseSecurityRecord(splitList(announced)), securityRecord{}
		for _, name := range newcomerProtections {
			forNewcomers.raise(name, all[newcomerPrefix+name])
		}
		record = latestOf(record, g.policy.withoutReplaced(forNewcomers))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.announced = latestOf(g.announced, record)
	return g.check(g.own, []securityRecord{record})
}

// Settle implements cluster.SecurityGuard.
func (g *securityGuard) Settle(image *meta.Image) (string, error) {
	before := g.fileRecord()
	record, shared, err := g.decide(image)
	changed := g.fileRecord() != before
	if len(record) == 0 && (err != nil || !changed) {
		return "", err
	}
	// The default must not keep a node with a full disk from starting, unless that would leave an outdated file.
	if len(record) == 0 || !shared && (!g.found || !changed) {
		g.trySave()
		return "", nil
	}
	if err := g.save(); err != nil {
		return "", fmt.Errorf("cannot record this node's security in the metadata directory; free some space or repair the disk: %w", err)
	}
	if !shared {
		return "", nil
	}
	return record.forPeers().String(), nil
}

// trySave leaves a failure to the writers, which log it and retry.
func (g *securityGuard) trySave() {
	_, _ = within(lookupTimeout, func() (struct{}, error) { return struct{}{}, g.save() })
}

// followLevel records what a finalization allows, and notes users and ACLs that the node does not enforce, so that the
// next startup is checked against both.
func (g *securityGuard) followLevel(image *meta.Image) {
	g.mu.Lock()
	before, notesBefore := g.own, g.notes
	if g.settled {
		g.version2 = image.Finalized(meta.FeatureSecurityNotes) // the writers notice the change
		g.notes = g.policy.advanceNotes(g.notes, image.Access())
	}
	if g.settled && !g.complete && image.Finalized(meta.FeatureDefaultSecurity) {
		g.record(image, g.own, nil)
	}
	changed := !maps.Equal(before, g.own) || !maps.Equal(notesBefore, g.notes)
	g.mu.Unlock()
	if changed {
		g.trySave()
	}
}

func (g *securityGuard) decide(image *meta.Image) (record securityRecord, shared bool, err error) {
	own, others := g.records(image)
	g.mu.Lock()
	defer g.mu.Unlock()
	own, others = latestOf(own, g.own), append(others, g.announced) // a handshake may have added to g.own
	if err := cmp.Or(g.check(own, others), g.policy.checkUnrecorded(g.node, own, image)); err != nil {
		return nil, false, err
	}
	// A standalone broker reads its metadata only now. In a cluster, others may have added users while this node was down.
	if !image.Clustered() {
		if err := g.policy.checkStoredAccess(g.node, own, g.notes, image); err != nil {
			return nil, false, err
		}
	}
	g.record(image, own, others)
	g.notes = g.policy.advanceNotes(g.notes, image.Access())
	return g.own, g.shares(), nil
}

// record advances the node's record as far as the features of image allow. It requires g.mu.
func (g *securityGuard) record(image *meta.Image, own securityRecord, others []securityRecord) {
	g.own = g.policy.at(image).advance(own, others)
	g.settled, g.complete = true, image.Finalized(meta.FeatureDefaultSecurity)
	g.version2 = image.Finalized(meta.FeatureSecurityNotes)
}

// load checks what the node has stored.
func (g *securityGuard) load(copies securityCopies, stored *meta.Image) (err error) {
	files := latestOf(copies.primary, copies.witnesses)
	copies.primary, copies.witnesses = withoutNotes(copies.primary), withoutNotes(copies.witnesses)
	if g.own, err = copies.newest(g.policy); err != nil {
		return err
	}
	own, others := g.records(stored)
	_, registered := stored.Node(g.node)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.found, g.own, g.newcomer = len(g.own) > 0, own, !registered
	g.notes = onlyNotes(files)
	return cmp.Or(g.check(own, others), g.policy.checkStoredAccess(g.node, own, g.notes, stored), g.policy.checkUnrecorded(g.node, own, stored))
}

// CheckOwn implements cluster.SecurityGuard.
func (g *securityGuard) CheckOwn(record string) error {
	g.mu.Lock()
	g.shared = true
	g.mu.Unlock()
	return g.merge(parsePeerRecord(record))
}

// merge adopts another copy of the node's record. One that stops the node is stored too, so that a restart does not forget it.
func (g *securityGuard) merge(record securityRecord) error {
	g.mu.Lock()
	own, settled := latestOf(g.own, record), g.settled
	changed, err := !maps.Equal(own, g.own), g.check(own, nil)
	if g.own = own; changed && err == nil && settled {
		g.own = g.policy.advance(own, nil)
	}
	g.mu.Unlock()
	if err != nil || changed && settled {
		g.trySave()
	}
	if !settled { // Settle fails
		return nil
	}
	return err
}

// checkReturnedSecurity stops the node if it lacks what a returned disk records, as a startup with that disk would.
func (set *diskSet) checkReturnedSecurity(dir string) error {
	record, err := readSecurityFile(dir)
	if errors.Is(err, errSecurityLookup) {
		return err
	} else if err != nil && !set.guard.found {
		return unknownSecurity(err)
	}
	if err = set.guard.merge(withoutNotes(record)); err != nil {
		set.life.fail(fmt.Errorf("server: the disk %s has returned: %w", dir, err))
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
	_, chosen := c.Broker[meta.KeepSecurityConfig]
	policy := securityPolicy{keep: chosen && c.boolean(meta.KeepSecurityConfig), byDefault: !chosen, has: c.protections(), approvals: approvals}
	policy.unsecured = !c.isSecure() && !c.isController()
	policy.hasFile = c.hasFile
	s.guard = &securityGuard{node: c.nodeID, policy: policy, save: s.disks.securitySaver()}
	s.disks.guard = s.guard
	copies, err := s.disks.readSecurityFiles()
	if err != nil {
		return err
	}
	return s.guard.load(copies, cmp.Or(s.found.stored, meta.NewImage()))
}
