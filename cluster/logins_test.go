package cluster

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"ringlog/internal/auth/kerberos"
)

func TestLoginRequestOfOlderBroker(t *testing.T) {
	const request = `{"Client":"a@A","Digest":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Created":"2000-01-01T00:00:02.000001Z",` +
		`"Skew":300000000000,"Strict":true,"Incarnation":5}`
	var login kerberos.Login
	if err := json.Unmarshal([]byte(request), &login); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) { // its clock starts two seconds before the login
		n := &Node{options: Options{Replays: kerberos.NewReplayCache()}}
		for _, want := range []bool{true, false} {
			if isNew, err := n.serveLogin(t.Context(), login); isNew != want || err != nil {
				t.Errorf("new: %t, %v; want %t", isNew, err, want)
			}
		}
	})
}
