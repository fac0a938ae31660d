package server

import (
	"maps"
	"strings"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// A node can lack a record although it was secured: releases up to 0.8.0 wrote none by default, and 0.9.0 recorded a
// login only if every client listener had it. Stored users and ACLs then stand in for the record, unless the node is
// known to have run without enforcing them. It notes that in the record's file, so that preparing users on an open broker
// does not stop its next startup.

// unenforcedPrefix marks those notes. Each is on while the node runs without the protection that it names. They bind
// nobody, and are not part of the node's record. Older releases do not see them: see encodeSecurityFile.
const unenforcedPrefix = "unenforced."

func isNote(name string, _ protectionState) bool { return strings.HasPrefix(name, unenforcedPrefix) }

// withoutNotes returns the record in a file.
func withoutNotes(file securityRecord) securityRecord {
	record := maps.Clone(file)
	maps.DeleteFunc(record, isNote)
	return record
}

// onlyNotes returns the rest of the file.
func onlyNotes(file securityRecord) securityRecord {
	notes := maps.Clone(file)
	maps.DeleteFunc(notes, func(name string, state protectionState) bool { return !isNote(name, state) })
	return notes
}

// unenforced says, for the protections that stored users and ACLs imply, whether the node lacks them.
func (p securityPolicy) unenforced(access *meta.Access) map[string]bool {
	enforcesACLs, servesClients := p.has[clientACLs]
	return map[string]bool{
		"clients.sasl": servesClients && !p.has[clientAnyLogin] && len(access.Credentials) > 0,
		clientACLs:     servesClients && !enforcesACLs && security.HasOwnACLs(access),
	}
}

// advanceNotes returns the notes of a node that serves with these users and ACLs.
func (p securityPolicy) advanceNotes(notes securityRecord, access *meta.Access) securityRecord {
	next := securityRecord{}
	for name, lacking := range p.unenforced(access) {
		state := notes[unenforcedPrefix+name]
		if state.on && !lacking {
			state.number++
		}
		next.raise(unenforcedPrefix+name, protectionState{state.number, lacking})
	}
	return next
}

// coversClients reports whether the record has a protection of the client listeners, or its removal.
func (r securityRecord) coversClients() bool {
	for name := range r {
		if strings.HasPrefix(name, "clients.") {
			return true
		}
	}
	return false
}

// checkStoredAccess fails if a node that has no configuration file would start to ignore the users or ACLs that it has stored.
func (p securityPolicy) checkStoredAccess(node int32, own, notes securityRecord, stored *meta.Image) error {
	if p.hasFile || !p.byDefault && !p.keep || stored.RecordedOpen(node) {
		return nil
	}
	// A node that was interrupted while it joined has the cluster's users, but has never served. The members check it instead.
	if _, registered := stored.Node(node); stored.Clustered() && !registered {
		return nil
	}
	// While the node has an authorizer or a secured port, its settings were not lost. A record of only the admin or peer
	// port says nothing about clients.
	mayBeLost := p.unsecured && !own.coversClients()
	// Before finalization, a record says nothing about ACLs.
	omitsACLs := !stored.Finalized(meta.FeatureDefaultSecurity) && own["clients.sasl"].number == 0 && own["clients.certificates"].number == 0
	implied := securityRecord{}
	for name, lacking := range p.unenforced(stored.Access()) {
		// Any broker can store users, but ACLs prove that there was an authorizer, so they count whatever else the node has.
		counts := mayBeLost || name == clientACLs && (len(own) == 0 || omitsACLs)
		if lacking && counts && !notes[unenforcedPrefix+name].on {
			implied[name] = protectionState{on: true}
		}
	}
	return p.check(implied, nil)
}
