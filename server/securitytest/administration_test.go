package securitytest

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/frontend/kafka"
	"ringlog/frontend/security"
)

func TestAccessAdministration(t *testing.T) {
	t.Parallel()
	f := start(t)
	t.Run("ACL filters", f.testACLFilters)
	t.Run("invalid ACLs", f.testInvalidACLs)
	t.Run("credentials", f.testCredentials)
	t.Run("quotas", f.testQuotaChanges)
	t.Run("mass deletion", f.testMassDeletion)
}

func TestOnlyStoredChangesAreAudited(t *testing.T) {
	var audit strings.Builder
	controller, log := brokertest.NewController(), slog.New(slog.DiscardHandler)
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{Controller: controller})
	authority := &security.Authority{Image: b.Image, Audit: &security.Audit{Logger: slog.New(slog.NewTextHandler(&audit, nil))}}
	protocol := kafka.New(kafka.Options{Broker: b, Logger: log}).ForListener(kafka.Listener{Security: must(security.Settings{}.NewListener(authority, log, "PLAINTEXT", "TEST"))})
	request := kafkaFrame(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "bob", Mechanism: 1, Iterations: 4096, Salt: []byte("s"), SaltedPassword: []byte("p")},
	}})
	for _, failure := range []error{errors.New("no quorum"), nil} {
		controller.Fail(failure)
		conn := &fuzzConn{replies: make(chan []byte, 1), closed: make(chan struct{})}
		if conn.send(t, protocol, buffer.NewPool(t.Name(), 8<<20), request); strings.Contains(audit.String(), "event=changed") != (failure == nil) {
			t.Errorf("after failure %v: %s", failure, &audit)
		}
	}
}

// bobReads returns an ACL that allows bob to read the topic, after a change.
func bobReads(change func(*kmsg.CreateACLsRequestCreation)) kmsg.CreateACLsRequestCreation {
	acl := kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:bob", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}
	if change != nil {
		change(&acl)
	}
	return acl
}

func (f *fixture) createACLs(acls ...kmsg.CreateACLsRequestCreation) []kmsg.CreateACLsResponseResult {
	return must((&kmsg.CreateACLsRequest{Creations: acls}).RequestWith(f.ctx, f.admin)).Results
}

func (f *fixture) deleteACLs(filter kmsg.DeleteACLsRequestFilter) kmsg.DeleteACLsResponseResult {
	return must((&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{filter}}).RequestWith(f.ctx, f.admin)).Results[0]
}

var everyACL = kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}

func (f *fixture) testACLFilters(t *testing.T) {
	type creation = kmsg.CreateACLsRequestCreation
	acls := []creation{
		bobReads(nil),
		bobReads(func(a *creation) { a.ResourceType = kmsg.ACLResourceTypeGroup }),
		bobReads(func(a *creation) { a.ResourceName = "other" }),
		bobReads(func(a *creation) { a.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed }),
		bobReads(func(a *creation) { a.Principal = "User:carol" }),
		bobReads(func(a *creation) { a.Host = "192.0.2.1" }),
		bobReads(func(a *creation) { a.Operation = kmsg.ACLOperationWrite }),
		bobReads(func(a *creation) { a.PermissionType = kmsg.ACLPermissionTypeDeny }),
	}
	f.createACLs(acls...)
	a := acls[0]
	exact := kmsg.DeleteACLsRequestFilter{ResourceType: a.ResourceType, ResourceName: &a.ResourceName, ResourcePatternType: a.ResourcePatternType,
		Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.PermissionType}
	matching, unknown := everyACL, everyACL
	matching.ResourceName, matching.ResourcePatternType, unknown.Operation = new(name+"-2"), kmsg.ACLResourcePatternTypeMatch, 0
	if r := f.deleteACLs(unknown); r.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("unknown operation: %+v", r)
	}
	for i, want := range []int{1, 1, len(acls) - 2} {
		if r := f.deleteACLs([]kmsg.DeleteACLsRequestFilter{exact, matching, everyACL}[i]); len(r.MatchingACLs) != want {
			t.Errorf("filter %d deleted %+v, want %d ACLs", i, r, want)
		}
	}
}

func (f *fixture) testInvalidACLs(t *testing.T) {
	type creation = kmsg.CreateACLsRequestCreation
	for i, r := range f.createACLs(
		bobReads(nil),
		bobReads(func(a *creation) { a.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch }),
		bobReads(func(a *creation) { a.PermissionType = kmsg.ACLPermissionTypeAny }),
		bobReads(func(a *creation) { a.Principal = "bob" }),
	) {
		if (r.ErrorCode == 0) != (i == 0) {
			t.Errorf("ACL %d: code %d", i, r.ErrorCode)
		}
	}
}

func (f *fixture) testMassDeletion(t *testing.T) {
	var acls []kmsg.CreateACLsRequestCreation
	for i := range 10_001 {
		acls = append(acls, bobReads(func(a *kmsg.CreateACLsRequestCreation) { a.ResourceName = strconv.Itoa(100_000 + i) }))
	}
	check(kerr.ErrorForCode(f.createACLs(acls...)[0].ErrorCode))
	if r := f.deleteACLs(everyACL); r.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("deleted %d ACLs with code %d", len(r.MatchingACLs), r.ErrorCode)
	}
}

func (f *fixture) testCredentials(t *testing.T) {
	set := func(user string, mechanism int8, iterations int32) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: mechanism, Iterations: iterations, Salt: []byte("s"), SaltedPassword: []byte("p")}
	}
	request := &kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "missing", Mechanism: 1}},
		Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			set("valid", 1, 4096), set("twice", 1, 4096), set("twice", 1, 5000), set("half", 1, 4096), set("half", 2, 1),
		},
	}
	for _, r := range must(request.RequestWith(f.ctx, f.admin)).Results {
		if (r.ErrorCode == 0) != (r.User == "valid") {
			t.Errorf("%s: code %d", r.User, r.ErrorCode)
		}
	}
	var users []string
	for _, user := range must(kadm.NewClient(f.admin).DescribeUserSCRAMs(f.ctx)).Sorted() {
		users = append(users, user.User)
	}
	if !slices.Equal(users, []string{"admin", "alice", "valid"}) {
		t.Errorf("users: %v", users)
	}
	twice := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "alice"}, {Name: "alice"}}}
	if r := must(twice.RequestWith(f.ctx, f.admin)).Results; r[0].ErrorCode != kerr.DuplicateResource.Code {
		t.Errorf("describing a user twice: %+v", r)
	}
}

func (f *fixture) testQuotaChanges(t *testing.T) {
	type (
		entity = []kmsg.AlterClientQuotasRequestEntryEntity
		ops    = []kmsg.AlterClientQuotasRequestEntryOp
	)
	named := func(kind, name string) entity { return entity{{Type: kind, Name: &name}} }
	alter := func(validateOnly bool, e entity, o ops) int16 {
		request := &kmsg.AlterClientQuotasRequest{ValidateOnly: validateOnly, Entries: []kmsg.AlterClientQuotasRequestEntry{{Entity: e, Ops: o}}}
		return must(request.RequestWith(f.ctx, f.admin)).Entries[0].ErrorCode
	}
	stored := func() []kmsg.DescribeClientQuotasResponseEntry {
		return must(new(kmsg.DescribeClientQuotasRequest).RequestWith(f.ctx, f.admin)).Entries
	}
	const bytes = "producer_byte_rate"
	bob, rate, connections := named("user", "bob"), ops{{Key: bytes, Value: 1}}, ops{{Key: "connection_creation_rate", Value: 1}}
	for label, code := range map[string]int16{
		"no entity":         alter(false, nil, rate),
		"unknown entity":    alter(false, named("team", "a"), rate),
		"two users":         alter(false, slices.Concat(bob, bob), rate),
		"empty name":        alter(false, named("user", ""), rate),
		"reserved name":     alter(false, named("user", "\x00"), rate),
		"long name":         alter(false, named("user", strings.Repeat("x", 1025)), rate),
		"address and user":  alter(false, slices.Concat(bob, named("ip", "192.0.2.1")), connections),
		"host name":         alter(false, named("ip", "example.com"), connections),
		"key of an address": alter(false, bob, connections),
		"key of a user":     alter(false, named("ip", "192.0.2.1"), rate),
		"repeated key":      alter(false, bob, slices.Concat(rate, rate)),
		"zero":              alter(false, bob, ops{{Key: bytes}}),
		"not a number":      alter(false, bob, ops{{Key: bytes, Value: math.NaN()}}),
		"infinity":          alter(false, bob, ops{{Key: bytes, Value: math.Inf(1)}}),
	} {
		if code != kerr.InvalidRequest.Code {
			t.Errorf("%s: code %d", label, code)
		}
	}
	if code := alter(true, bob, rate); code != 0 || len(stored()) > 0 {
		t.Errorf("validation: code %d, stored %+v", code, stored())
	}
	if alter(false, named("ip", "::ffff:192.0.2.1"), connections); len(stored()) != 1 {
		t.Errorf("stored %+v", stored())
	}
	connections[0].Remove = true
	if alter(false, named("ip", "192.0.2.1"), connections); len(stored()) > 0 {
		t.Errorf("after the removal: %+v", stored())
	}
}
