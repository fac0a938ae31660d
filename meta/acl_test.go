package meta

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var readOrders = ACL{ACLPattern{ACLTopic, "orders", false}, "User:alice", "*", OpRead, false}

func changedACL(change func(*ACL)) ACL {
	acl := readOrders
	change(&acl)
	return acl
}

// accessAfter returns the state of a new cluster after the commands, and the error of the last one.
func accessAfter(commands ...AlterAccess) (_ *Access, err error) {
	image, _, _, _ := Apply(NewImage(), 1, FormatCluster{ClusterID: "c"})
	for _, command := range commands {
		image, _, _, err = Apply(image, image.Index+1, command)
	}
	return image.Access(), err
}

func TestInvalidACLsAreNotStored(t *testing.T) {
	for label, change := range map[string]func(*ACL){
		"any resource":       func(a *ACL) { a.Resource = 1 },
		"unknown resource":   func(a *ACL) { a.Resource = 8 },
		"any operation":      func(a *ACL) { a.Operation = 1 },
		"unknown operation":  func(a *ACL) { a.Operation = 16 },
		"empty prefix":       func(a *ACL) { a.Name, a.Prefixed = "", true },
		"long name":          func(a *ACL) { a.Name = strings.Repeat("x", 4097) },
		"long principal":     func(a *ACL) { a.Principal += strings.Repeat("x", 4096) },
		"other cluster":      func(a *ACL) { a.Resource = ACLCluster },
		"bare principal":     func(a *ACL) { a.Principal = "alice" },
		"no principal type":  func(a *ACL) { a.Principal = ":alice" },
		"host name":          func(a *ACL) { a.Host = "example.com" },
		"invalid CIDR range": func(a *ACL) { a.Host = "192.0.2.0/33" },
	} {
		if access, err := accessAfter(AlterAccess{AddACLs: []ACL{readOrders, changedACL(change)}}); !errors.Is(err, ErrInvalidRequest) || len(access.ACLs) > 0 {
			t.Errorf("%s: stored %+v: %v", label, access.ACLs, err)
		}
	}
}

func TestACLsThatDifferInOneFieldAreDistinct(t *testing.T) {
	for _, change := range []func(*ACL){
		func(a *ACL) { a.Resource = ACLGroup }, func(a *ACL) { a.Name = "order" }, func(a *ACL) { a.Prefixed = true },
		func(a *ACL) { a.Principal = "User:bob" }, func(a *ACL) { a.Host = "192.0.2.1" }, func(a *ACL) { a.Operation = OpWrite },
		func(a *ACL) { a.Deny = true },
	} {
		other := []ACL{changedACL(change)}
		access, err := accessAfter(AlterAccess{AddACLs: []ACL{readOrders, readOrders}}, AlterAccess{AddACLs: other}, AlterAccess{RemoveACLs: other})
		if err != nil || !slices.Equal(access.ACLs, []ACL{readOrders}) {
			t.Errorf("adding and removing %+v leaves %+v: %v", other, access.ACLs, err)
		}
	}
}

func TestPatternsAndTheIndexSelectTheSameNames(t *testing.T) {
	for pattern, want := range map[ACLPattern][]string{
		{ACLTopic, "ab", false}: {"ab"},
		{ACLTopic, "ab", true}:  {"ab", "abc"},
		{ACLTopic, "*", false}:  {"a", "ab", "abc", "cab", "*"},
		{ACLTopic, "*", true}:   {"*"},
	} {
		access, _ := accessAfter(AlterAccess{AddACLs: []ACL{changedACL(func(a *ACL) { a.ACLPattern = pattern })}})
		for _, name := range []string{"a", "ab", "abc", "cab", "*"} {
			visited := false
			access.VisitACLs(ACLTopic, name, func(acls []ACL) { visited = visited || len(acls) > 0 })
			if visited != slices.Contains(want, name) || pattern.Matches(name) != visited {
				t.Errorf("%+v, %s: visited %t, matches %t", pattern, name, visited, pattern.Matches(name))
			}
		}
	}
}

func TestCredentialsAndQuotasAreReplacedAndDeleted(t *testing.T) {
	set := func(mechanism int8, n int32) AlterAccess {
		return AlterAccess{Credentials: []Credential{{User: "alice", Mechanism: mechanism, Iterations: n}}, DecoyKey: Secret(strconv.Itoa(int(n))),
			Quotas: []Quota{{QuotaEntity{User: "alice"}, strconv.Itoa(int(mechanism)), float64(n)}}}
	}
	bootstrap := set(1, 9)
	bootstrap.Bootstrap = true
	for label, row := range map[string]struct {
		commands []AlterAccess
		want     []int32
	}{
		"replaced":                 {[]AlterAccess{set(1, 5), set(2, 6), set(1, 7)}, []int32{7, 6}},
		"deleted":                  {[]AlterAccess{set(1, 5), set(2, 6), set(1, 0)}, []int32{6}},
		"bootstrap after a user":   {[]AlterAccess{set(1, 5), bootstrap}, []int32{5}},
		"bootstrap after deletion": {[]AlterAccess{set(1, 5), set(1, 0), bootstrap}, nil},
	} {
		access, err := accessAfter(row.commands...)
		if err != nil || access.DecoyKey != "5" ||
			!slices.EqualFunc(access.Credentials, row.want, func(c Credential, n int32) bool { return c.Iterations == n }) ||
			!slices.EqualFunc(access.Quotas, row.want, func(q Quota, n int32) bool { return q.Value == float64(n) }) {
			t.Errorf("%s: %+v: %v", label, access, err)
		}
	}
}

func TestAccessEntriesAreBounded(t *testing.T) {
	quotas := make([]Quota, accessEntriesMax+1)
	for i := range quotas {
		quotas[i] = Quota{Key: strconv.Itoa(1e6 + i), Value: 1}
	}
	if access, err := accessAfter(AlterAccess{Quotas: quotas}); !errors.Is(err, ErrInvalidRequest) || len(access.Quotas) > 0 {
		t.Errorf("stored %d quotas: %v", len(access.Quotas), err)
	}
}
