package security

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"ringlog/group/share"
	"ringlog/meta"
)

// CopyCheck returns checkCopy, or nil if ACLs are off.
func (a *Authority) CopyCheck() func(source, target string) error {
	if !a.enforcing {
		return nil
	}
	return a.checkCopy
}

// deniedSource returns a topic that the session may not read, and whose records a request would read as copies, or "".
func (s *Session) deniedSource(image *meta.Image, op meta.Operation, resource meta.ACLResource, name string) string {
	if op != meta.OpRead || resource != meta.ACLTopic {
		return ""
	}
	denied := func(source string) bool { return !s.allowedByAll(image.Access(), op, resource, source) }
	for _, source := range image.RecordedCopySources(name) {
		switch {
		case denied(source):
			return source
		case !strings.HasPrefix(source, meta.UntracedSourcePrefix):
		case s.listener.authority.withdrawn.Load() != nil: // it can be a topic that only the ACLs of newer metadata name
			return source
		case !s.readsByName(image.Access(), source) && slices.ContainsFunc(image.CopySources(name), denied):
			return source
		}
	}
	return ""
}

// readsByName reports whether an ACL grants the session Read on exactly that topic name.
func (s *Session) readsByName(access *meta.Access, name string) bool {
	return slices.ContainsFunc(access.ACLs, func(a meta.ACL) bool {
		return a.ACLPattern == meta.ACLPattern{Resource: meta.ACLTopic, Name: name} && !a.Deny && s.applies(&a, meta.OpRead)
	})
}

// CheckLetter authorizes a record that poses as a dead letter, since a re-drive would act on it. The error is always
// that of a topic, which producers expect.
func (s *Session) CheckLetter(queue, source string) error {
	if s.Check(meta.OpRead, meta.ACLGroup, queue) != nil || s.Check(meta.OpWrite, meta.ACLTopic, source) != nil {
		return fmt.Errorf("%w: a record with dead-letter headers needs Read on the queue and Write on the topics that it names", denials[meta.ACLTopic])
	}
	return nil
}

// checkCopy returns an error if anybody, from any address, may read the topic target but not source. It guards
// records that the broker copies on its own authority. The error names principals, so it is not for clients.
func (a *Authority) checkCopy(source, target string) error {
	image := a.Image()
	if image == UnknownAccess() {
		return share.ErrReadersUnknown
	}
	current := image.Access()
	for _, access := range append([]*meta.Access{current}, a.changedACLs(current)...) {
		if access == nil {
			return fmt.Errorf("%w: they were changed in newer metadata than the quorum's", share.ErrReadersUnknown)
		}
		if err := a.compareReaders(access, source, target); err != nil {
			return err
		}
	}
	return nil
}

// oneSpelling matches a principal that is no certificate's subject, or one that every spelling writes alike.
var oneSpelling = regexp.MustCompile(`^([^=]*|User:((CN|C|L|ST|STREET|O|OU)=[^=,+#\\[:^ascii:]]*(,|$))+)$`)

// hexadecimalValue matches a subject with a value, such as a NumericString, that only the legacy spelling writes as text.
// That spelling can match oneSpelling.
var hexadecimalValue = regexp.MustCompile(`[:,](CN|C|L|ST|STREET|O|OU)=#`)

// compareReaders tries one client of each class that the ACLs of the two topics can tell apart.
func (a *Authority) compareReaders(access *meta.Access, source, target string) error {
	addresses := map[string][]netip.Addr{everyUser: {netip.IPv4Unspecified(), netip.IPv6Unspecified()}}
	// A certificate may be allowed under one spelling and denied under another. The ACLs do not say which belong together.
	// A mapping rule can turn a spelling into any name.
	otherNames, deniedTarget := map[string]bool{everyUser: true}, map[[2]string]bool{}
	var hexadecimal bool // in an ACL of target
	for _, topic := range []string{target, source} {
		access.VisitACLs(meta.ACLTopic, topic, func(acls []meta.ACL) {
			for _, acl := range acls {
				addresses[acl.Principal] = append(addresses[acl.Principal], boundaries(acl)...)
				hexadecimal = hexadecimal || topic == target && hexadecimalValue.MatchString(acl.Principal)
				switch who := [2]string{acl.Principal, acl.Host}; {
				case !acl.Deny || acl.Operation != meta.OpRead && acl.Operation != meta.OpAll:
				case topic == target:
					deniedTarget[who] = true
				case !deniedTarget[who] && (a.mapsSubjects || hexadecimal && strings.Contains(acl.Principal, "=") || !oneSpelling.MatchString(acl.Principal)):
					otherNames[acl.Principal] = true
				}
			}
		})
	}
	client, others := (&Listener{authority: a}).sessionFrom(""), slices.Sorted(maps.Keys(otherNames))
	for _, principal := range slices.Sorted(maps.Keys(addresses)) { // everyUser stands for those that no ACL names
		if principal != everyUser && slices.Contains(a.superUsers, principal) {
			continue
		}
		for _, other := range others {
			if other != everyUser && !a.mapsSubjects && !strings.Contains(principal, "=") {
				continue
			}
			client.identity.Store(&identity{principal: principal, deniedAs: []string{other}})
			for _, client.address = range slices.Concat(addresses[principal], addresses[other], addresses[everyUser]) {
				if !client.allowedBy(access, meta.OpRead, meta.ACLTopic, target) || client.allowedBy(access, meta.OpRead, meta.ACLTopic, source) {
					continue
				}
				if other != everyUser {
					return fmt.Errorf("%s is denied reading %s but not %s, and may be another spelling of %s", other, source, target, principal)
				}
				return fmt.Errorf("%s may read %s but not %s, for example from %v", principal, target, source, client.address)
			}
		}
	}
	return nil
}

// boundaries returns the addresses at which an ACL begins and ceases to apply.
func boundaries(acl meta.ACL) []netip.Addr {
	network := acl.Network().Masked()
	if !network.IsValid() {
		return nil
	}
	bytes := network.Addr().AsSlice()
	for bit := network.Bits(); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	if last, _ := netip.AddrFromSlice(bytes); last.Next().IsValid() {
		return []netip.Addr{network.Addr(), last.Next()}
	}
	return []netip.Addr{network.Addr()}
}

// ReadsEveryTopic reports whether no topic, present or future, is closed to the session.
func (s *Session) ReadsEveryTopic() bool { return !s.decidesAny(false, meta.OpRead, meta.ACLTopic) }
