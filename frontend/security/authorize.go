package security

import (
	"errors"
	"slices"
	"strings"

	"ringlog/meta"
)

// Errors of Check. They name no resource, because the client may know it by id only.
var (
	ErrTopicDenied         = errors.New("security: topic authorization failed")
	ErrGroupDenied         = errors.New("security: group authorization failed")
	ErrClusterDenied       = errors.New("security: cluster authorization failed")
	ErrTransactionalDenied = errors.New("security: transactional id authorization failed")
)

var denials = [...]error{
	meta.ACLTopic: ErrTopicDenied, meta.ACLGroup: ErrGroupDenied, meta.ACLCluster: ErrClusterDenied, meta.ACLTransactionalID: ErrTransactionalDenied,
	meta.ACLDelegationToken: ErrTokenDenied, meta.ACLUser: ErrTokenDenied,
}

const everyUser = userPrefix + "*"

// Enforcing reports whether ACLs are on.
func (s *Session) Enforcing() bool { return s != nil && s.listener.authority.enforcing }

// Supervised reports whether ACLs, quotas or auditing apply.
func (s *Session) Supervised() bool {
	return s.Enforcing() || s.HasQuotas() || s != nil && s.listener.authority.Audit != nil
}

func (s *Session) unrestricted() bool {
	return !s.Enforcing() || slices.ContainsFunc(s.listener.authority.superUsers, s.who().is)
}

// Allows decides as Kafka's StandardAuthorizer does, except that copies in dead letters also need Read on their source.
// It audits nothing, which suits listings.
func (s *Session) Allows(op meta.Operation, resource meta.ACLResource, name string) bool {
	if s != nil && s.readOnly && !describes(op) {
		return false
	}
	if s.unrestricted() {
		return true
	}
	image := s.listener.authority.Image()
	return s.allowedByAll(image.Access(), op, resource, name) && s.deniedSource(image, op, resource, name) == ""
}

// allowedByAll applies the current ACLs and those of newer metadata than the quorum's.
func (s *Session) allowedByAll(current *meta.Access, op meta.Operation, resource meta.ACLResource, name string) bool {
	for _, changed := range s.listener.authority.changedACLs(current) {
		if changed == nil || !s.allowedBy(changed, op, resource, name) {
			return false
		}
	}
	return s.allowedBy(current, op, resource, name)
}

func (s *Session) allowedBy(access *meta.Access, op meta.Operation, resource meta.ACLResource, name string) bool {
	id := s.who()
	var found, allowed, denied bool
	principals := append(make([]string, 0, 5), id.principal, everyUser)
	if id.alias != "" {
		principals = append(principals, id.alias)
	}
	principals = append(principals, id.deniedAs...)
	access.VisitACLs(resource, name, func(acls []meta.ACL) {
		found = found || len(acls) > 0
		denied = denied || id.nameOnly && s.deniesPossibleSpelling(access, acls, op)
		for _, principal := range principals {
			i, _ := slices.BinarySearchFunc(acls, principal, func(a meta.ACL, p string) int { return strings.Compare(a.Principal, p) })
			for ; i < len(acls) && acls[i].Principal == principal; i++ {
				if s.applies(&acls[i], op) {
					allowed, denied = true, denied || acls[i].Deny
				}
			}
		}
	})
	return s.principal() != "" && !denied && (allowed || !found && s.listener.authority.opensByDefault(resource))
}

// opensByDefault excludes the token resources, unlike Kafka: anyone could otherwise get a token of a super user.
func (a *Authority) opensByDefault(resource meta.ACLResource) bool {
	return a.allowByDefault && resource != meta.ACLUser && resource != meta.ACLDelegationToken
}

func (s *Session) applies(a *meta.ACL, op meta.Operation) bool {
	implied := op == meta.OpDescribeConfigs && a.Operation == meta.OpAlterConfigs ||
		op == meta.OpDescribe && slices.Contains([]meta.Operation{meta.OpRead, meta.OpWrite, meta.OpDelete, meta.OpAlter}, a.Operation)
	id := s.who()
	named := a.Principal == everyUser || id.is(a.Principal) || a.Deny && slices.Contains(id.deniedAs, a.Principal)
	return (a.Operation == op || a.Operation == meta.OpAll || implied && !a.Deny) &&
		named && (a.Host == "*" || a.Network().Contains(s.address))
}

// decidesAny reports whether Allows returns want for any resource of a type.
func (s *Session) decidesAny(want bool, op meta.Operation, resource meta.ACLResource) bool {
	const unnamed = "\x00" // a suffix that stands for the names without a literal ACL
	if s.unrestricted() {
		return want
	}
	decides := func(a meta.ACL) bool {
		if a.Resource != resource || want && !s.applies(&a, op) {
			return false
		}
		return s.Allows(op, resource, a.Name) == want || a.Prefixed && s.Allows(op, resource, a.Name+unnamed) == want
	}
	current := s.access()
	return s.Allows(op, resource, unnamed) == want || slices.ContainsFunc(current.ACLs, decides) ||
		slices.ContainsFunc(s.listener.authority.changedACLs(current), func(changed *meta.Access) bool {
			return changed != nil && slices.ContainsFunc(changed.ACLs, decides)
		})
}

// Check is Allows with an error. It audits denials and administrative operations. For the latter it waits
// for the audit log, so a shard or an event loop must not check them.
func (s *Session) Check(op meta.Operation, resource meta.ACLResource, name string) error {
	err := s.decide(op, resource, name)
	if err == nil && (op == meta.OpCreate || op == meta.OpDelete || op == meta.OpAlter || op == meta.OpAlterConfigs) {
		return s.auditAuthorized(op, resource, name)
	}
	return err
}

// decide is Allows with an error. It audits a denial.
func (s *Session) decide(op meta.Operation, resource meta.ACLResource, name string) error {
	if s.Allows(op, resource, name) {
		return nil
	}
	if s.Enforcing() && !s.readOnly {
		if source := s.deniedSource(s.listener.authority.Image(), op, resource, name); source != "" {
			name += " (has copies from " + source + ")"
		}
	}
	if s.auditDecision(eventDenied, op, resource, name); s.readOnly {
		return ErrReadOnly
	}
	return denials[resource]
}

// CheckCluster is Check for the cluster.
func (s *Session) CheckCluster(op meta.Operation) error {
	return s.Check(op, meta.ACLCluster, meta.ClusterResourceName)
}

// CheckCreate requires Create on the cluster or on the topic.
func (s *Session) CheckCreate(topic string) error {
	if s != nil && s.request == nil { // the native and custom frontends do not name this request
		s = s.For(&Request{Operation: "CreateTopics"})
	}
	if s.Allows(meta.OpCreate, meta.ACLCluster, meta.ClusterResourceName) {
		return s.auditAuthorized(meta.OpCreate, meta.ACLTopic, topic)
	}
	return s.Check(meta.OpCreate, meta.ACLTopic, topic)
}

// CheckProducer decides who gets a producer id. transactionalID is empty for an idempotent producer.
func (s *Session) CheckProducer(transactionalID string) error {
	if transactionalID != "" {
		return s.Check(meta.OpWrite, meta.ACLTransactionalID, transactionalID)
	}
	if s.decidesAny(true, meta.OpWrite, meta.ACLTopic) {
		return nil
	}
	return s.CheckCluster(meta.OpIdempotentWrite)
}

// IsTransactional reads the flag of an unvalidated batch.
func IsTransactional(batch []byte) bool {
	const attributesAt, transactionalBit = 22, 0x10
	return len(batch) > attributesAt && batch[attributesAt]&transactionalBit != 0
}

// CheckBatch requires Write on the transactional id if the request or its unvalidated batch is transactional.
func (s *Session) CheckBatch(transactionalID string, batch []byte) error {
	switch {
	case transactionalID != "":
		return s.Check(meta.OpWrite, meta.ACLTransactionalID, transactionalID)
	case s.Enforcing() && IsTransactional(batch):
		s.auditDecision(eventDenied, meta.OpWrite, meta.ACLTransactionalID, "")
		return ErrTransactionalDenied
	}
	return nil
}

// CheckSubscription requires Read on a group and Describe on the topics that a member subscribes to.
func (s *Session) CheckSubscription(group string, topics []string) error {
	err := s.Check(meta.OpRead, meta.ACLGroup, group)
	for i := 0; err == nil && i < len(topics); i++ {
		err = s.Check(meta.OpDescribe, meta.ACLTopic, topics[i])
	}
	return err
}
