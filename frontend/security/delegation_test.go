package security

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"ringlog/meta"
)

func TestDelegationKeepsIdentityAndRestrictions(t *testing.T) {
	const fixture = `{"Principal":"Yf8=","Alias":"Yg==","StoredUser":"ZA==","DeniedAs":["Yw=="],"StoredMechanism":2,` +
		`"Expires":"2001-09-09T01:46:40Z","Address":"127.0.0.2","Listener":"ADMIN","ReadOnly":true}`
	origin := (&Listener{name: "ADMIN"}).sessionFrom("127.0.0.2:1")
	origin.readOnly = true
	origin.identity.Store(&identity{"a\xff", time.Unix(1e9, 0).UTC(), storedCredential{"d", 2}, "", "", "b", []string{"c"}, false, time.Time{}, nil}) // a new field must be delegated too; HTTP has no token logins or requests, and the origin checks for a deletion
	if sent, err := json.Marshal((&Caller{session: origin}).Delegation()); err != nil || string(sent) != fixture {
		t.Errorf("sent %s, %v", sent, err)
	}
	var received Delegation
	if err := json.Unmarshal([]byte(fixture), &received); err != nil {
		t.Fatal(err)
	}
	s := new(Authority).Delegated(received, nil)
	if !reflect.DeepEqual(s.who(), origin.who()) || s.address != origin.address || !s.readOnly || s.listener.name != "ADMIN" {
		t.Errorf("got %+v from %v, read-only %t", s.who(), s.address, s.readOnly)
	}
	if s.Admit(false) == nil || (&Caller{session: s}).CheckLogin() == nil {
		t.Error("an expired login was admitted")
	}
}

func TestLoginEndsForBackgroundWork(t *testing.T) {
	p := enforcingPort(t)
	w := webFor(p, nil)
	for name, revoke := range map[string]func(){
		"changed": func() { p.addUser("alice", "other salt", 4096) },
		"deleted": func() {
			p.alter(meta.AlterAccess{Credentials: []meta.Credential{{User: "alice", Mechanism: scramSHA256}}})
		},
	} {
		p.addUser("alice", "salt", 4096)
		_, cookie := logIn(t, w, aliceCredentials)
		browser, _ := visit(w, cookie)
		script, _ := visit(w, byPassword("alice", secret))
		if p.addUser("bob", name, 4096); browser.CheckLogin() != nil || script.CheckLogin() != nil {
			t.Error("a change of another user ended the login")
		}
		if revoke(); browser.CheckLogin() == nil || script.CheckLogin() == nil {
			t.Errorf("the login is valid after the password was %s", name)
		}
	}
}
