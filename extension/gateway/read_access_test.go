package gateway

import (
	"context"
	"errors"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// restricted returns a client that may do everything that deny has not forbidden.
func (h *hubTest) restricted() *session {
	settings := security.Settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"}
	authority, err := settings.NewAuthority()
	mustSucceed(h.T, err)
	authority.Image = h.g.Broker.Image
	port, err := settings.NewListener(authority, h.g.Logger, "PLAINTEXT", "TEST")
	mustSucceed(h.T, err)
	_, s := h.connect()
	s.security = port.NewHTTPSession("127.0.0.1:1", nil)
	return s
}

func deny(resource meta.ACLResource, name string) []meta.ACL {
	return []meta.ACL{{ACLPattern: meta.ACLPattern{Resource: resource, Name: name}, Principal: "User:*", Host: "*", Operation: meta.OpRead, Deny: true}}
}

func (h *hubTest) alterAccess(command meta.AlterAccess) {
	mustSucceed(h.T, (&session{g: h.g}).mutations().AlterAccess(h.ctx, command))
}

func TestNodeWithOlderACLsThanTheLeaderDeliversNothing(t *testing.T) {
	errDelivered := errors.New("a job was delivered")
	read := func(h *hubTest, s *session) error {
		return s.Read(h.ctx, extension.ReadRequest{Topic: "t"}, func(extension.Page) error { return nil })
	}
	subscribe := func(h *hubTest, s *session) error {
		for _, err := range s.Subscribe(h.ctx, "t", 0, 0) {
			return err
		}
		return nil
	}
	fetchJobs := func(h *hubTest, s *session) error {
		return s.FetchJobs(h.ctx, extension.JobRequest{Group: "g", Topic: "t", JobsMax: 1, Wait: time.Minute}, func(extension.Job) error { return errDelivered })
	}
	for name, row := range map[string]struct {
		read func(*hubTest, *session) error
		// late are the ACLs that only the leader has. They reach this node if catchesUp is set.
		late      []meta.ACL
		catchesUp bool
		want      error
	}{
		"Read":                  {read, deny(meta.ACLTopic, "t"), true, extension.ErrDenied},
		"Subscribe":             {subscribe, deny(meta.ACLTopic, "t"), true, extension.ErrDenied},
		"FetchJobs":             {fetchJobs, deny(meta.ACLTopic, "t"), true, extension.ErrDenied},
		"FetchJobs of a group":  {fetchJobs, deny(meta.ACLGroup, "g"), true, extension.ErrDenied},
		"another group's ACL":   {fetchJobs, deny(meta.ACLGroup, "other"), true, errDelivered},
		"another topic's ACL":   {read, deny(meta.ACLTopic, "other"), true, nil},
		"cut off":               {read, deny(meta.ACLTopic, "t"), false, extension.ErrUnavailable},
		"cut off with the same": {read, nil, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withHub(t, func(h *hubTest) {
				h.put("t", 0, "first")
				mustSucceed(t, (&session{g: h.g}).FetchJobs(h.ctx, extension.JobRequest{Group: "g", Topic: "t", JobsMax: 1, Wait: time.Minute}, func(extension.Job) error { return nil }))
				h.put("t", 0, "secret")
				h.g.calls.fetch.serve = func(ctx context.Context, request message[fetchRequest]) (message[fetchResult], error) {
					response, err := h.g.serveFetch(ctx, request)
					if response.Body.Access == h.g.accessVersion(h.g.Broker.Image()) {
						response.Body.Access = accessVersion{response.Body.Access.Index + 1000, digestAccess(&meta.Access{ACLs: row.late})}
					}
					return response, err
				}
				if row.catchesUp {
					h.loops.Go(func() {
						<-time.After(operationTimeout / 2) // of simulated time
						h.alterAccess(meta.AlterAccess{AddACLs: row.late})
					})
				}
				if err := row.read(h, h.restricted()); !errors.Is(err, row.want) {
					t.Errorf("got %v, want %v", err, row.want)
				}
				h.loops.Wait()
			})
		})
	}
}

func TestAccessDigestCoversUsersAndTokensButNotQuotas(t *testing.T) {
	seen := map[uint64]bool{}
	for _, access := range []*meta.Access{
		{}, {ACLs: deny(meta.ACLTopic, "t")}, {ACLs: deny(meta.ACLGroup, "t")}, {Tokens: []*meta.Token{{ID: "a"}}},
		{Credentials: []meta.Credential{{User: "u", StoredKey: "old"}}}, {Credentials: []meta.Credential{{User: "u", StoredKey: "new"}}},
	} {
		if seen[digestAccess(access)] {
			t.Errorf("%+v has the digest of another", access)
		}
		seen[digestAccess(access)] = true
	}
	if digestAccess(&meta.Access{Quotas: []meta.Quota{{Value: 1}}}) != digestAccess(&meta.Access{}) {
		t.Error("a quota changes the digest")
	}
}

func TestCursorsKeepThePositionsOfATopicWhileReadIsRevoked(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("a", 0, "first")
		selection := extension.Selection{Match: func(string) bool { return true }, FromEarliest: true}
		sub, err := h.restricted().Follow(h.ctx, selection)
		mustSucceed(t, err)
		next := func() string {
			for r, err := range sub.Records(h.ctx) {
				mustSucceed(t, err)
				return string(r.Value)
			}
			return ""
		}
		resume := func() {
			selection.Cursors = sub.Cursors()
			sub, err = h.restricted().Follow(h.ctx, selection)
			mustSucceed(t, err)
		}
		next()
		h.alterAccess(meta.AlterAccess{AddACLs: deny(meta.ACLTopic, "a")})
		h.put("b", 0, "other")
		next()
		resume()
		h.alterAccess(meta.AlterAccess{RemoveACLs: deny(meta.ACLTopic, "a")})
		resume()
		h.put("a", 0, "second")
		if got := next(); got != "second" {
			t.Errorf("got %q, want the second record", got)
		}
	})
}
