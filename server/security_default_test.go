package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/cluster"
	"ringlog/meta"
)

func imageAtLevel(t *testing.T, level meta.FeatureLevel, clustered bool) *meta.Image {
	commands := []meta.Command{meta.FormatCluster{ClusterID: "c"}}
	if level > meta.LevelInitial {
		commands = append(commands, meta.RaiseLevel{Level: level})
	}
	if clustered {
		commands = append(commands, meta.JoinCluster{ID: 1, PeerAddress: "a"})
	}
	image := meta.NewImage()
	for i, command := range commands {
		var err error
		image, _, _, err = meta.Apply(image, uint64(i+1), command)
		mustSucceed(t, err)
	}
	return image
}

func TestDefaultSecurityRecordFollowsTheFeatureLevel(t *testing.T) {
	const finalized = "clients.acls,clients.sasl"
	policy := securityPolicy{byDefault: true, has: map[string]bool{"clients.sasl": true, clientLogin: true, clientACLs: true}}
	for _, c := range []struct {
		level     meta.FeatureLevel
		clustered bool
		want      string
	}{{4, true, ""}, {4, false, "clients.sasl"}, {5, false, "clients.sasl"}, {5, true, ""}, {6, true, finalized}} {
		dir := t.TempDir()
		g := loadGuard(t, dir, policy)
		shared, err := g.Settle(imageAtLevel(t, c.level, c.clustered))
		if got, _ := readSecurityFile(dir); err != nil || shared != "" || got.String() != c.want {
			t.Errorf("%+v: file %q, metadata %q, %v", c, got, shared, err)
		}
		g.followLevel(imageAtLevel(t, meta.LevelMax, c.clustered))
		if got, _ := readSecurityFile(dir); got.String() != finalized {
			t.Errorf("%+v: file %q after finalization", c, got)
		}
	}
	_, err := loadGuard(t, filepath.Join(t.TempDir(), "missing"), policy).Settle(finalizedImage())
	if err != nil {
		t.Errorf("a record that cannot be written has stopped the startup: %v", err)
	}
}

func TestUnfinalizedClusterKeepsABrokerSecured(t *testing.T) {
	image := imageAtLevel(t, 5, true)
	secured := map[string]string{meta.SecuredSetting: "true"}
	if !image.LacksNodeSettings(1, secured) {
		t.Fatal("a broker does not record that it is secured")
	}
	image, _, _, err := meta.Apply(image, image.Index+1, meta.RecordNodeSettings{ID: 1, Settings: secured})
	mustSucceed(t, err)
	for name, c := range map[string]struct {
		node   int32
		policy securityPolicy
		want   error
	}{
		"without its settings": {1, securityPolicy{byDefault: true, unsecured: true}, cluster.ErrSecurityRemoved},
		"still secured":        {1, securityPolicy{byDefault: true}, nil},
		"turned off":           {1, securityPolicy{unsecured: true}, nil},
		"approved":             {1, securityPolicy{byDefault: true, unsecured: true, approvals: map[string]uint64{"sasl": 1}}, nil},
		"another broker":       {2, securityPolicy{byDefault: true, unsecured: true}, nil},
	} {
		g := &securityGuard{node: c.node, policy: c.policy}
		if err := g.load(securityCopies{}, image); !errors.Is(err, c.want) {
			t.Errorf("%s, in the stored metadata: %v", name, err)
		}
		if _, _, err := g.decide(image); !errors.Is(err, c.want) {
			t.Errorf("%s, in the quorum's metadata: %v", name, err)
		}
	}
}

func TestUnfinalizedClusterRejectsAnOpenNewcomer(t *testing.T) {
	image := imageAtLevel(t, 5, true)
	secured, open := map[string]bool{"clients.sasl": true}, map[string]bool{"clients.sasl": false}
	member := &securityGuard{node: 1, policy: securityPolicy{byDefault: true, has: secured}}
	_, _, err := member.decide(image)
	mustSucceed(t, err)
	for name, c := range map[string]struct {
		guard *securityGuard
		want  error
	}{
		"an open newcomer":   {&securityGuard{newcomer: true, policy: securityPolicy{byDefault: true, has: open}}, cluster.ErrSecurityRemoved},
		"a secured newcomer": {&securityGuard{newcomer: true, policy: securityPolicy{byDefault: true, has: secured}}, nil},
		"an open member":     {&securityGuard{policy: securityPolicy{byDefault: true, has: open}}, nil},
	} {
		if err := c.guard.CheckPeer(member.Announce(image)); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDefaultSecurityRecordAllowsAnotherLogin(t *testing.T) {
	g := new(securityGuard)
	for _, startup := range []struct{ has, rejected string }{
		{"certificates login", ""}, {"login", ""}, {"", "(clients.certificates, clients.login)"}, {"sasl login", ""},
	} {
		g.policy = securityPolicy{byDefault: true, has: map[string]bool{}}
		for _, kind := range []string{"certificates", "sasl", "login"} {
			g.policy.has["clients."+kind] = strings.Contains(startup.has, kind)
		}
		if _, _, err := g.decide(finalizedImage()); (err != nil) != (startup.rejected != "") || !strings.Contains(fmt.Sprint(err), startup.rejected) {
			t.Errorf("with %q: %v", startup.has, err)
		}
	}
}

func TestInterruptedJoinIsNotTakenForLostSecurity(t *testing.T) {
	image := imageAtLevel(t, 5, true)
	user := meta.AlterAccess{Credentials: []meta.Credential{{User: "prepared", Mechanism: 1, Iterations: 4096}}}
	image, _, _, err := meta.Apply(image, image.Index+1, user)
	mustSucceed(t, err)
	open := securityPolicy{byDefault: true, unsecured: true, has: map[string]bool{"clients.sasl": false, clientLogin: false, clientACLs: false}}
	g := &securityGuard{node: 1, policy: open}
	if err := g.load(securityCopies{}, image); err != nil {
		t.Errorf("a member that has yet to register with an open cluster: %v", err)
	}
	if err := g.CheckPeer(newcomerPrefix + "clients.sasl"); !errors.Is(err, cluster.ErrSecurityRemoved) {
		t.Errorf("the same member in a secured cluster: %v", err)
	}
}

// Release 0.8.0 records nothing about a secured member, so at its feature level a missing record proves nothing.
func TestMemberWithoutARecordIsCheckedAgainstItsUsersAndACLs(t *testing.T) {
	user := meta.AlterAccess{Credentials: []meta.Credential{{User: "alice", Mechanism: 1, Iterations: 4096}}}
	acl := meta.AlterAccess{AddACLs: []meta.ACL{
		{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: "orders"}, Principal: "User:alice", Host: "*", Operation: meta.OpRead},
	}}
	secured := meta.RecordNodeSettings{ID: 1, Settings: map[string]string{meta.SecuredSetting: "true"}}
	open := securityPolicy{byDefault: true, unsecured: true, has: map[string]bool{"clients.sasl": false, clientLogin: false, clientACLs: false}}
	onlyLogin := securityPolicy{byDefault: true, has: map[string]bool{"clients.sasl": true, clientLogin: true, clientAnyLogin: true, clientACLs: false}}
	onlyAdmin := securityPolicy{byDefault: true, has: open.has}
	onlyACLs := securityPolicy{byDefault: true, has: map[string]bool{"clients.sasl": false, clientLogin: false, clientACLs: true}}
	loginRecord, adminRecord := securityRecord{"clients.sasl": {on: true}}, securityRecord{"admin.sasl": {on: true}}
	for name, c := range map[string]struct {
		level  meta.FeatureLevel
		stored []meta.Command
		record securityRecord
		policy securityPolicy
		want   error
	}{
		"users at level 5":               {5, []meta.Command{user}, nil, open, cluster.ErrSecurityRemoved},
		"ACLs at level 5":                {5, []meta.Command{acl}, nil, open, cluster.ErrSecurityRemoved},
		"users and an authorizer":        {5, []meta.Command{user, acl}, nil, onlyACLs, nil},
		"users and a secured admin port": {5, []meta.Command{user}, nil, onlyAdmin, nil},
		"ACLs and a secured admin port":  {5, []meta.Command{user, acl}, nil, onlyAdmin, cluster.ErrSecurityRemoved},
		"neither at level 5":             {5, nil, nil, open, nil},
		"an open member at level 6":      {6, []meta.Command{user, acl}, nil, open, nil},
		"a secured member at level 6":    {6, []meta.Command{user, secured}, nil, open, cluster.ErrSecurityRemoved},
		"a record of the admin port":     {6, []meta.Command{user, secured}, adminRecord, open, cluster.ErrSecurityRemoved},
		"users of the admin port":        {6, []meta.Command{user, secured}, adminRecord, onlyAdmin, nil},
		"a record that cannot list ACLs": {5, []meta.Command{acl, secured}, loginRecord, onlyLogin, cluster.ErrSecurityRemoved},
		"a record that would list them":  {6, []meta.Command{acl, secured}, loginRecord, onlyLogin, nil},
	} {
		image := imageAtLevel(t, c.level, true)
		for _, command := range append([]meta.Command{meta.StartBroker{ID: 1}}, c.stored...) {
			var err error
			image, _, _, err = meta.Apply(image, image.Index+1, command)
			mustSucceed(t, err)
		}
		g := &securityGuard{node: 1, policy: c.policy}
		if err := g.load(securityCopies{primary: c.record}, image); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLoginOfSomeListenersIsKept(t *testing.T) {
	// A startup says which listeners need a login, then the approval, and after ! the number that its rejection asks for.
	for name, startups := range map[string]string{
		"lost":                       "some some none!1 none:1 none",
		"added step by step":         "none some all some!1 none!1",
		"removed step by step":       "all some:1 some:1 none:1 none",
		"approval dropped in a step": "all some:1 some none!1",
		"on again":                   "some none:1 some none:1!2 none:2",
		"on again with the approval": "none:3 some:3 none:3!4",
		"abandoned removal":          "all some:1 all some:1!2 some:2 none:1!2 none:2",
	} {
		g := new(securityGuard)
		for i, startup := range strings.Fields(startups) {
			settings, want, rejected := strings.Cut(startup, "!")
			listeners, number, approved := strings.Cut(settings, ":")
			all := listeners == "all"
			g.policy = securityPolicy{byDefault: true, has: map[string]bool{"clients.sasl": all, clientLogin: all, clientAnyLogin: listeners != "none"}}
			if approved {
				g.policy.approvals, _ = parseApprovals("sasl:" + number)
			}
			if _, _, err := g.decide(finalizedImage()); (err != nil) != rejected || rejected && !strings.Contains(err.Error(), "=sasl:"+want+" ") {
				t.Errorf("%s: startup %d (%s): %v", name, i, startup, err)
			}
		}
	}
}
