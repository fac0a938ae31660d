package meta

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// ACLResource is a resource type, numbered as in Kafka.
type ACLResource int8

// The resource types.
const (
	ACLTopic ACLResource = iota + 2
	ACLGroup
	ACLCluster
	ACLTransactionalID
	ACLDelegationToken
	ACLUser
)

// String returns Kafka's name of a valid type.
func (r ACLResource) String() string {
	return [...]string{"Unknown", "Any", "Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"}[r]
}

// Operation is what an ACL allows or denies, numbered as in Kafka.
type Operation int8

// The operations.
const (
	OpAll Operation = iota + 2
	OpRead
	OpWrite
	OpCreate
	OpDelete
	OpAlter
	OpDescribe
	OpClusterAction
	OpDescribeConfigs
	OpAlterConfigs
	OpIdempotentWrite
	OpCreateTokens
	OpDescribeTokens
	opLast Operation = 15
)

// String returns Kafka's name of a valid operation.
func (o Operation) String() string {
	return [...]string{"Unknown", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
		"DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"}[o]
}

// ClusterResourceName is the name of the only resource of type ACLCluster.
const ClusterResourceName = "kafka-cluster"

// ACLPattern selects resources. The literal name "*" selects all of a type.
type ACLPattern struct {
	Resource ACLResource
	Name     string
	Prefixed bool
}

// Matches reports whether the pattern selects a name.
func (p ACLPattern) Matches(name string) bool {
	if p.Prefixed {
		return strings.HasPrefix(name, p.Name)
	}
	return p.Name == "*" || p.Name == name
}

// ACL allows or denies one operation. "User:*" is every principal and "*" every host.
type ACL struct {
	ACLPattern
	Principal, Host string
	Operation       Operation
	Deny            bool
}

// Check returns an ErrInvalidRequest if the ACL cannot be stored.
func (a ACL) Check() error {
	kind, name, _ := strings.Cut(a.Principal, ":")
	var problem string
	switch {
	case a.Resource < ACLTopic || a.Resource > ACLUser || a.Operation < OpAll || a.Operation > opLast:
		problem = "a specific resource type and operation"
	case a.Name == "" || max(len(a.Name), len(a.Principal), len(a.Host)) > accessNameBytesMax:
		problem = "names of 1 to 4096 bytes"
	case a.Resource == ACLCluster && a.Name != ClusterResourceName:
		problem = "the name " + ClusterResourceName + " for the cluster"
	case kind == "" || name == "":
		problem = "a principal such as User:alice"
	case a.Host != "*" && !a.Network().IsValid():
		problem = "a host that is *, an IP address or a CIDR range"
	default:
		return nil
	}
	return fmt.Errorf("%w: an ACL needs %s", ErrInvalidRequest, problem)
}

// Network returns the addresses that a Host other than "*" names.
func (a ACL) Network() netip.Prefix {
	if strings.Contains(a.Host, "/") {
		network, _ := netip.ParsePrefix(a.Host)
		return network
	}
	address, _ := netip.ParseAddr(a.Host)
	return netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen())
}

func compareACLs(a, b ACL) int {
	rank := func(flag bool) int {
		if flag {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name), rank(a.Prefixed)-rank(b.Prefixed),
		cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Operation, b.Operation), rank(a.Deny)-rank(b.Deny))
}

func (a *Access) indexACLs() {
	a.byPattern, a.prefixLengths = map[ACLPattern][]ACL{}, nil
	for i, acl := range a.ACLs {
		a.byPattern[acl.ACLPattern] = a.ACLs[i-len(a.byPattern[acl.ACLPattern]) : i+1]
		if acl.Prefixed && !slices.Contains(a.prefixLengths, len(acl.Name)) {
			a.prefixLengths = append(a.prefixLengths, len(acl.Name))
		}
	}
}

// VisitACLs calls visit with the ACLs, in principal order, of each pattern that could select a resource.
func (a *Access) VisitACLs(resource ACLResource, name string, visit func([]ACL)) {
	visit(a.byPattern[ACLPattern{resource, name, false}])
	visit(a.byPattern[ACLPattern{resource, "*", false}])
	for _, n := range a.prefixLengths {
		if n <= len(name) {
			visit(a.byPattern[ACLPattern{resource, name[:n], true}])
		}
	}
}

// ParseACLResource returns the resource type with a Kafka name, or 0.
func ParseACLResource(name string) ACLResource { return parseEnum(name, ACLTopic, ACLUser) }

// ParseOperation returns the operation with a Kafka name, or 0.
func ParseOperation(name string) Operation { return parseEnum(name, OpAll, opLast) }

func parseEnum[T ACLResource | Operation](name string, first, last T) T {
	for value := first; value <= last; value++ {
		if strings.EqualFold(fmt.Sprint(value), name) {
			return value
		}
	}
	return 0
}
