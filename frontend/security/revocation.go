package security

import (
	"context"
	"errors"
	"sync"
	"time"

	"ringlog/meta"
)

// The logins that have matched a stored credential are revoked when it is deleted, or replaced by a command that asks for
// that (meta.AlterAccess.EndingLogins).
//
// All logins with one credential share a context, which ObserveMetadata cancels. From then on their requests fail, and a
// RevocationWatch closes each of their connections, whether it is idle or waits for records. Any other new password keeps the
// context. A user that is deleted and created again gets a new one, so ObserveMetadata must see each command separately.

// revocationGrace lets a user who deletes itself or changes its own password receive the response.
const revocationGrace = time.Second

var errRevoked = errors.New("the user was deleted or has a new password")

// revocations has at most one entry for each stored credential.
type revocations struct {
	mu      sync.Mutex
	entries map[storedCredential]revocation
	// The last change that was observed. Authority.Image gets it a little later.
	access *meta.Access
	index  uint64
}

type revocation struct {
	ctx    context.Context
	cancel context.CancelFunc
}

// ObserveMetadata revokes the logins that a command ends, or a snapshot if command is nil. It does not block.
func (a *Authority) ObserveMetadata(before, after *meta.Image, command meta.Command) {
	if before.Access() == after.Access() {
		return
	}
	altered, _ := command.(meta.AlterAccess)
	r := &a.revocations
	r.mu.Lock()
	defer r.mu.Unlock()
	r.access, r.index = after.Access(), after.Index
	for c, entry := range r.entries {
		old, _ := before.Access().Credential(c.user, c.mechanism)
		current, exists := after.Access().Credential(c.user, c.mechanism)
		// A snapshot does not show how a user got a new password.
		if !exists || current != old && (command == nil || altered.EndsLogins(c.user, c.mechanism)) {
			entry.cancel()
			delete(r.entries, c)
		}
	}
}

// loginVerifier returns what a login must match, and a context that ends when that login is revoked. Both are from the same
// metadata, so that an old password cannot get the context of its successor. Without such a credential, it returns a
// decoy and a context that has ended.
func (a *Authority) loginVerifier(c storedCredential) (meta.Credential, context.Context) {
	access, ctx := a.revocations.join(c, a.Image())
	return credential(access, c.user, c.mechanism), ctx
}

// join returns the newest users, and the context of their credential c.
func (r *revocations) join(c storedCredential, image *meta.Image) (*meta.Access, context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	access := image.Access()
	if r.index > image.Index {
		access = r.access
	}
	if entry, found := r.entries[c]; found {
		return access, entry.ctx
	}
	ctx, cancel := context.WithCancel(context.Background())
	if _, exists := access.Credential(c.user, c.mechanism); !exists {
		cancel()
		return access, ctx
	}
	if r.entries == nil {
		r.entries = map[storedCredential]revocation{}
	}
	r.entries[c] = revocation{ctx, cancel}
	return access, ctx
}

// outdated reports whether the stored credential of a login was replaced or deleted in any way. That is stricter than
// revoked, and is for what would outlast a connection: console sessions, their operations, and new delegation tokens.
func (id *identity) outdated(access *meta.Access) bool {
	if id.stored.user == "" {
		return false
	}
	c, exists := access.Credential(id.stored.user, id.stored.mechanism)
	return id.revoked() || !exists || c.StoredKey != id.verifier
}

func (id *identity) revoked() bool { return id.untilRevoked != nil && id.untilRevoked.Err() != nil }

// RevocationWatch closes a connection whose login is revoked. The zero value watches nothing. It is safe for concurrent use.
type RevocationWatch struct {
	mu      sync.Mutex
	cancel  func() // of the login that is watched, or nil
	stopped bool
}

// Follow watches the present login of s, instead of the connection's previous one.
func (w *RevocationWatch) Follow(s *Session, closeConn func(reason error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forget()
	untilRevoked := s.who().untilRevoked
	if w.stopped || untilRevoked == nil {
		return
	}
	canceled := make(chan struct{})
	unregister := context.AfterFunc(untilRevoked, func() {
		select {
		case <-time.After(revocationGrace):
			closeConn(errRevoked)
		case <-canceled:
		}
	})
	w.cancel = func() {
		unregister()
		close(canceled)
	}
}

// Stop must be called when the connection has ended.
func (w *RevocationWatch) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forget()
	w.stopped = true
}

func (w *RevocationWatch) forget() {
	if w.cancel != nil {
		w.cancel()
		w.cancel = nil
	}
}
