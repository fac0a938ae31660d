package security

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xdg-go/scram"

	"ringlog/meta"
)

// withdraw reports a change to the session's authority, as it arrives from another node.
func withdraw(t *testing.T, s *Session, change meta.AlterAccess) {
	a := s.listener.authority
	newer, _, _, err := meta.Apply(a.Image(), a.Image().Index+1, change)
	if err != nil {
		t.Fatal(err)
	}
	var report meta.Withdrawal
	text, _ := json.Marshal(meta.NewWithdrawal(a.Image().Access(), newer.Access()))
	if err := json.Unmarshal(text, &report); err != nil || len(text) > meta.WithdrawalBytesMax {
		t.Fatalf("%d bytes: %v", len(text), err)
	}
	a.Withdraw([]meta.Withdrawal{report})
}

func readACL(topic, user string, deny bool) meta.ACL {
	return meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: topic}, Principal: userPrefix + user, Host: "*", Operation: meta.OpRead, Deny: deny}
}

func TestWithdrawalOnlyTakesAccessAway(t *testing.T) {
	for _, open := range []bool{false, true} {
		s := aliceWith(t, meta.AlterAccess{AddACLs: []meta.ACL{
			readACL("kept", "alice", false), readACL("revoked\xff", "alice", false), readACL("revoked\xff", "bob", false), readACL("denied", "*", false),
			readACL("granted", "bob", false), readACL("pardoned", "alice", true), readACL("pardoned", "*", false), readACL("opened", "bob", false),
		}})
		s.listener.authority.allowByDefault = open
		read := func(topic string) bool { return s.CheckTopic(meta.OpRead, meta.TopicID{15: topic[0]}, topic) == nil }
		if !read("denied") { // and caches the grant
			t.Fatal("denied too early")
		}
		withdraw(t, s, meta.AlterAccess{
			AddACLs:    []meta.ACL{readACL("denied", "alice", true), readACL("granted", "alice", false), readACL("closed", "bob", false)},
			RemoveACLs: []meta.ACL{readACL("revoked\xff", "alice", false), readACL("pardoned", "alice", true), readACL("opened", "bob", false)},
		})
		for topic, want := range map[string]bool{"kept": true, "unnamed": open, "revoked\xff": false, "denied": false, "granted": false, "pardoned": false, "opened": false, "closed": false} {
			if read(topic) != want {
				t.Errorf("read %q, default %t: want %t", topic, open, want)
			}
		}
		if s.listener.authority.Withdraw(nil); !read("denied") {
			t.Error("the withdrawal outlasts its report")
		}
	}
}

func TestWithdrawnTopicEndsAccessToAllTopics(t *testing.T) {
	s := aliceWith(t, meta.AlterAccess{})
	s.listener.authority.allowByDefault = true
	if withdraw(t, s, meta.AlterAccess{AddACLs: []meta.ACL{readACL("secret", "bob", false)}}); s.describesAll() {
		t.Error("the admin API would show the topic")
	}
}

func TestWithdrawnCredentialsEndLoginsAndSessions(t *testing.T) {
	user := func(name, password string) meta.Credential {
		c, _ := withPassword(meta.Credential{User: name, Mechanism: scramSHA256, Iterations: iterationsMin, Salt: "salt"}, password)
		return c
	}
	l := aliceWith(t, meta.AlterAccess{Credentials: []meta.Credential{user("kept", "old"), user("deleted", "old"), user("changed", "old")}}).listener
	l.mechanisms, l.tokens, l.FailureDelay = []string{mechanismPlain}, nil, 0
	web := NewWeb(WebOptions{Port: l, Ready: func() bool { return true }, CookieName: "session"})
	byPassword := func(name, password string) (*Session, error) {
		s := l.sessionFrom("192.0.2.1:1")
		return s, s.Login(t.Context(), name, password, "")
	}
	bySCRAM := func(name string) (s *Session, err error) {
		client, _ := scram.SHA256.NewClient(name, "old", "")
		s = l.sessionFrom("192.0.2.1:1")
		conversation, next, result := client.NewConversation(), s.scram(scramSHA256), step{}
		for err == nil && !result.done {
			message, _ := conversation.Step(result.response)
			result, err = next(t.Context(), message)
		}
		if err == nil {
			_, err = s.establish(result)
		}
		return s, err
	}
	open := map[string][]*Session{}
	cookies := map[string]*http.Cookie{}
	for _, name := range []string{"kept", "deleted", "changed"} {
		plain, err := byPassword(name, "old")
		hashed, other := bySCRAM(name)
		response := httptest.NewRecorder()
		if err := errors.Join(err, other, web.Login(response, httptest.NewRequest("POST", "https://localhost/", nil), Credentials{User: name, Password: "old"})); err != nil {
			t.Fatal(err)
		}
		open[name], cookies[name] = []*Session{plain, hashed}, response.Result().Cookies()[0]
	}
	withdraw(t, open["kept"][0], meta.AlterAccess{Credentials: []meta.Credential{{User: "deleted", Mechanism: scramSHA256}, user("changed", "new"), user("added", "new")}})
	for name, sessions := range open {
		request := httptest.NewRequest("GET", "https://localhost/", nil)
		request.AddCookie(cookies[name])
		_, console := web.authenticate(request)
		_, plain := byPassword(name, "old")
		_, hashed := bySCRAM(name)
		for i, err := range []error{sessions[0].Admit(false), sessions[1].Admit(false), plain, hashed, console} {
			if (err == nil) != (name == "kept") {
				t.Errorf("%s, check %d: %v", name, i, err)
			}
		}
	}
	for _, name := range []string{"changed", "added"} {
		if _, err := byPassword(name, "new"); err == nil {
			t.Errorf("the report has admitted %s", name)
		}
	}
}

func TestOversizedOrCorruptWithdrawalSparesOnlySuperUsers(t *testing.T) {
	before, change := meta.AlterAccess{AddACLs: []meta.ACL{readACL("kept", "*", false)}}, meta.AlterAccess{}
	for i := range 300 {
		name := fmt.Sprint(strings.Repeat("x", 1000), i)
		before.Credentials = append(before.Credentials, meta.Credential{User: name, Mechanism: scramSHA256, Iterations: 1})
		change.Credentials = append(change.Credentials, meta.Credential{User: name, Mechanism: scramSHA256})
		change.AddACLs = append(change.AddACLs, readACL(name, "bob", true))
	}
	s := aliceWith(t, before)
	a := s.listener.authority
	for _, report := range []func(){
		func() { withdraw(t, s, change) },
		func() { a.Withdraw([]meta.Withdrawal{{ACLs: []byte("?"), Credentials: []byte("?")}}) },
	} {
		report()
		for _, super := range []string{"User:root", "User:alice"} {
			a.superUsers = []string{super}
			if want := super == "User:alice"; s.Allows(meta.OpRead, meta.ACLTopic, "kept") != want || a.isWithdrawn(storedCredential{"alice", scramSHA256}) == want {
				t.Errorf("with super user %s, access is not %t", super, want)
			}
		}
	}
}

func TestWithdrawalClosesUntracedCopies(t *testing.T) {
	s := aliceWith(t, meta.AlterAccess{AddACLs: []meta.ACL{readACL("*", "alice", false)}})
	image := s.listener.authority.Image()
	for _, command := range []meta.Command{
		meta.StartBroker{ID: 1},
		meta.CreateTopics{Topics: []meta.NewTopic{{Name: "dlq.a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 1}}},
		meta.RecordCopySources{Topic: meta.TopicID{1}, Sources: []string{"untraced:dlq.a"}},
	} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	before := s.deniedSource(image, meta.OpRead, meta.ACLTopic, "dlq.a")
	withdraw(t, s, meta.AlterAccess{AddACLs: []meta.ACL{readACL("secret", "alice", true)}})
	if after := s.deniedSource(image, meta.OpRead, meta.ACLTopic, "dlq.a"); before != "" || after == "" {
		t.Errorf("denied source: %q before the withdrawal, %q after it", before, after)
	}
}
