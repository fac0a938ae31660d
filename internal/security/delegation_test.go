package security

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

func TestDelegationKeepsIdentityAndRestrictions(t *testing.T) {
	const fixture = `{"Principal":"Yf8=","Alias":"Yg==","StoredUser":"ZA==","DeniedAs":["Yw=="],"StoredMechanism":2,` +
		`"Expires":"2001-09-09T01:46:40Z","Address":"127.0.0.2","Listener":"ADMIN","ReadOnly":true}`
	origin := (&Listener{name: "ADMIN"}).sessionFrom("127.0.0.2:1")
	origin.readOnly = true
	origin.identity.Store(&identity{"a\xff", time.Unix(1e9, 0).UTC(), storedCredential{"d", 2}, "b", []string{"c"}}) // a new field must be delegated too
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
	if s.Admit(false) == nil {
		t.Error("an expired login was admitted")
	}
}
