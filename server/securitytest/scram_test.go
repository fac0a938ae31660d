package securitytest

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/xdg-go/scram"
)

// scramClients has a client for each user. A client hashes the password once for each salt, whereas that of franz-go
// does so on every connection.
var scramClients = struct {
	sync.Mutex
	byUser map[string]*scram.Client
}{byUser: map[string]*scram.Client{}}

// scramUser logs in with SCRAM-SHA-256 and the password that all users share.
type scramUser string

func (scramUser) Name() string { return "SCRAM-SHA-256" }

func (u scramUser) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	scramClients.Lock()
	defer scramClients.Unlock()
	user := string(u)
	if scramClients.byUser[user] == nil {
		scramClients.byUser[user] = must(scram.SHA256.NewClient(user, password, ""))
	}
	session := scramSession{scramClients.byUser[user].NewConversation()}
	_, first, err := session.Challenge(nil)
	return session, first, err
}

type scramSession struct{ *scram.ClientConversation }

func (s scramSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	text, err := s.Step(string(challenge))
	return s.Done(), []byte(text), err
}
