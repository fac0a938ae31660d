package server

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ringlog/cluster"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// This file has the decisions of ringlog.keep.security. A protection is named PORT.KIND.

var (
	protectedPorts  = []string{"admin", "clients", "controller", "peer"}
	protectionKinds = []string{"certificates", "sasl", "tls"}
)

// These protections are not shared with other members. An approval for sasl or certificates covers them.
const (
	// clientACLs is the authorizer of a broker.
	clientACLs = "clients.acls"
	// clientLogin is recorded if some client listeners need SASL and all others a certificate.
	clientLogin = "clients.login"
	// clientAnyLogin is recorded if only some client listeners need a login. The others are often reachable only from a
	// trusted network, and the console takes its login from the secured ones.
	clientAnyLogin = "clients.any-login"
)

func isProtection(name string) bool {
	port, kind, _ := strings.Cut(name, ".")
	return slices.Contains(protectedPorts, port) && slices.Contains(protectionKinds, kind)
}

// protectionState says whether a node last had a protection. If so, only a higher number approves its removal.
// Otherwise number is the highest approval that the node has run with.
type protectionState struct {
	number uint64
	on     bool
}

// securityRecord has one node's states. Each only advances, from N off to N on to N+1 off, so copies of any age can be merged.
type securityRecord map[string]protectionState

// parseSecurityRecord takes elements of the form NAME[:NUMBER[:off]].
func parseSecurityRecord(elements []string) securityRecord {
	record := securityRecord{}
	for _, element := range elements {
		element, off := strings.CutSuffix(element, ":off")
		name, digits, _ := strings.Cut(element, ":")
		number, _ := strconv.ParseUint(digits, 10, 63)
		record.raise(name, protectionState{number, !off})
	}
	return record
}

func (r securityRecord) String() string {
	elements := slices.Sorted(maps.Keys(r))
	for i, name := range elements {
		if state := r[name]; !state.on {
			elements[i] += fmt.Sprintf(":%d:off", state.number)
		} else if state.number > 0 {
			elements[i] += fmt.Sprintf(":%d", state.number)
		}
	}
	return strings.Join(elements, ",")
}

// parsePeerRecord drops unknown names, which bounds what peers can add to a record.
func parsePeerRecord(text string) securityRecord {
	return parseSecurityRecord(splitList(text)).forPeers()
}

// forPeers returns the protections that can bind other nodes.
func (r securityRecord) forPeers() securityRecord {
	kept := maps.Clone(r)
	maps.DeleteFunc(kept, func(name string, _ protectionState) bool { return !isProtection(name) })
	return kept
}

func (r securityRecord) raise(name string, state protectionState) {
	if old := r[name]; state.number > old.number || state.number == old.number && state.on {
		r[name] = state
	}
}

// latestOf returns the most advanced state of each protection.
func latestOf(records ...securityRecord) securityRecord {
	latest := securityRecord{}
	for _, record := range records {
		for name, state := range record {
			latest.raise(name, state)
		}
	}
	return latest
}

// requiredBy returns the protections that any of the nodes last had.
func requiredBy(records ...securityRecord) securityRecord {
	required := securityRecord{}
	for _, record := range records {
		for name, state := range record {
			if state.on && state.number >= required[name].number {
				required[name] = state
			}
		}
	}
	return required
}

// parseApprovals returns the numbers in ringlog.remove.security by kind.
func parseApprovals(value string) (map[string]uint64, error) {
	approvals := map[string]uint64{}
	for _, element := range splitList(strings.ToLower(value)) {
		kind, digits, _ := strings.Cut(element, ":")
		number, err := strconv.ParseUint(digits, 10, 63)
		if err != nil || number == 0 || approvals[kind] != 0 || !slices.Contains(protectionKinds, kind) {
			return nil, fmt.Errorf("%s: invalid element %q: list sasl, tls or certificates, each at most once and with a positive number, as in sasl:1,tls:1", meta.RemoveSecurityConfig, element)
		}
		approvals[kind] = number
	}
	return approvals, nil
}

// securityPolicy is what a node's configuration says.
type securityPolicy struct {
	keep      bool
	has       map[string]bool // without the ports that the node does not open
	approvals map[string]uint64
	// byDefault says that ringlog.keep.security is not set.
	byDefault bool
	// unsecured says that the node is a broker without ACLs and without a secured port.
	unsecured bool
	// hasFile says that a configuration file was read.
	hasFile bool
	// recordsAccess adds clientACLs, clientLogin and clientAnyLogin to the record.
	recordsAccess bool
}

// at returns the policy for recording at the feature level of image. In a cluster the default waits for finalization,
// because an older release would hold every node to the record of each.
func (p securityPolicy) at(image *meta.Image) securityPolicy {
	p.recordsAccess = image.Finalized(meta.FeatureDefaultSecurity)
	p.keep = p.keep || p.byDefault && (p.recordsAccess || !image.Clustered())
	return p
}

// approval returns the kind of approval that removes a protection, and the number that the settings have for it.
func (p securityPolicy) approval(name string) (kind string, number uint64) {
	if name == clientACLs || name == clientLogin || name == clientAnyLogin {
		return "sasl", max(p.approvals["sasl"], p.approvals["certificates"])
	}
	_, kind, _ = strings.Cut(name, ".")
	return kind, p.approvals[kind]
}

// withoutReplaced drops SASL and certificates from a record where the port still needs one of the two from every client.
func (p securityPolicy) withoutReplaced(record securityRecord) securityRecord {
	kept := maps.Clone(record)
	for _, port := range protectedPorts {
		if p.has[port+".sasl"] || p.has[port+".certificates"] || p.has[port+".login"] {
			delete(kept, port+".sasl")
			delete(kept, port+".certificates")
		}
	}
	return kept
}

// records reports whether the settings ask for a record.
func (p securityPolicy) records() bool { return p.keep || len(p.approvals) > 0 }

// check fails if the node lacks a protection that it or another node last had, without an approval.
func (p securityPolicy) check(own securityRecord, others []securityRecord) error {
	var lacking []string
	needed := map[string]uint64{}
	maps.Copy(needed, p.approvals)
	for name, state := range requiredBy(own, requiredBy(others...)) {
		kind, approved := p.approval(name)
		// The own number is an earlier approval, which holds against nodes that have yet to follow.
		if on, open := p.has[name]; open && !on && max(approved, own[name].number) <= state.number {
			lacking, needed[kind] = append(lacking, name), max(needed[kind], state.number+1)
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	slices.Sort(lacking)
	approval := slices.Sorted(maps.Keys(needed))
	for i, kind := range approval {
		approval[i] = fmt.Sprint(kind, ":", needed[kind])
	}
	return fmt.Errorf("%w that this node or its cluster last had (%s); restore the settings, or if you intend this, set %s=%s (with Helm, put these numbers in removeSecurity)",
		cluster.ErrSecurityRemoved, strings.Join(lacking, ", "), meta.RemoveSecurityConfig, strings.Join(approval, ","))
}

// checkUnrecorded stands in for the default record until a cluster is finalized. Its metadata says only whether a broker
// had any security. Older releases keep that up to date and hold no node to it, so a rollback is unaffected.
func (p securityPolicy) checkUnrecorded(node int32, own securityRecord, image *meta.Image) error {
	applies := p.byDefault && !p.records() && len(own) == 0 && !image.Finalized(meta.FeatureDefaultSecurity)
	if applies && p.unsecured && image.RecordedSecured(node) {
		return fmt.Errorf("%w that this node last had; restore the settings, or if you intend this, start it once with %s=false",
			cluster.ErrSecurityRemoved, meta.KeepSecurityConfig)
	}
	return nil
}

// advance returns the record of a node that has passed check. An existing record is maintained even without the
// settings, because they are likely to go missing together with the security.
func (p securityPolicy) advance(own securityRecord, others []securityRecord) securityRecord {
	if !p.records() && len(own) == 0 {
		return nil
	}
	next, required, seen := securityRecord{}, requiredBy(others...), latestOf(others...)
	for _, port := range protectedPorts {
		for _, kind := range protectionKinds {
			name := port + "." + kind
			state := protectionState{max(own[name].number, p.approvals[kind]), p.has[name]}
			if state.on && own[name].on { // a restart with the old settings must not end a removal that is under way
				state.number = max(state.number, required[name].number)
			} else if state.on {
				state.number = max(state.number, seen[name].number)
			}
			next[name] = state
		}
	}
	if p.recordsAccess {
		mixedLogins := p.has[clientLogin] && !p.has["clients.sasl"] && !p.has["clients.certificates"]
		for name, on := range map[string]bool{clientACLs: p.has[clientACLs], clientLogin: mixedLogins} {
			if _, approved := p.approval(name); on || own[name].on {
				next[name] = protectionState{max(own[name].number, own["clients.sasl"].number, approved), on}
			}
		}
		next[clientAnyLogin] = p.advanceAnyLogin(own)
	}
	return latestOf(own, next)
}

// advanceAnyLogin returns the next state of clientAnyLogin. An operator may open the listeners one after the other, so
// the approval that has opened the first also opens the last.
func (p securityPolicy) advanceAnyLogin(own securityRecord) protectionState {
	state := own[clientAnyLogin]
	_, approved := p.approval(clientAnyLogin)
	if state.on && !p.has[clientAnyLogin] {
		return protectionState{max(state.number, approved), false}
	}
	if !p.has[clientAnyLogin] || p.has[clientLogin] {
		return state
	}
	for _, name := range []string{"clients.sasl", "clients.certificates", clientLogin} {
		if own[name].on {
			return protectionState{max(state.number, own[name].number), true}
		}
	}
	if state.on {
		return state
	}
	return protectionState{max(state.number, approved), true}
}

// securityCopies is what startup finds in a node's directories.
type securityCopies struct {
	// primary is the copy in the metadata directory. The node serves only once that is current.
	primary securityRecord
	// witnesses merges the intact copies on the other disks. corrupt and offline describe the rest.
	witnesses        securityRecord
	corrupt, offline error
	// restored says that the metadata directory is new or may be an older copy.
	restored bool
}

// resetSecurityRemedy is for a node that cannot use its record.
const resetSecurityRemedy = "check the SASL, TLS and client certificate settings, delete " + nodedir.Security + " from this node's directories, and start once without " + keepSecuritySettings

const keepSecuritySettings = meta.KeepSecurityConfig + " and " + meta.RemoveSecurityConfig + " (with Helm, keepSecurity=false)"

func unknownSecurity(damage error) error {
	return fmt.Errorf("cannot tell whether %w: %w; check the SASL, TLS and client certificate settings, then delete that file", cluster.ErrSecurityRemoved, damage)
}

// newest fails if a copy that cannot be read may be newer than the others.
func (c securityCopies) newest(p securityPolicy) (securityRecord, error) {
	merged := latestOf(c.primary, c.witnesses)
	outdated := c.restored || !maps.Equal(merged, c.primary)
	switch {
	case c.corrupt != nil && (outdated || len(c.primary) == 0):
		return nil, unknownSecurity(c.corrupt)
	case c.offline != nil && outdated && (len(merged) > 0 || p.records()):
		return nil, fmt.Errorf("cannot tell whether %w, because the record in the metadata directory is missing or may be outdated, and %w. To start without that disk, %s",
			cluster.ErrSecurityRemoved, c.offline, resetSecurityRemedy)
	}
	return merged, nil
}
