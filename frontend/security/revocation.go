package security

import (
	"context"
	"errors"
	"sync"
	"time"

	"ringlog/meta"
)

// Deleting a stored credential revokes the logins that have matched it.
//
// All logins with one credential share a context, which ObserveMetadata cancels. From then on their requests fail, and a
// RevocationWatch closes each of their connections, whether it is idle or waits for records. A new password keeps the
// context. A user that is deleted and created again gets a new one, so ObserveMetadata must see each command separately.

// revocationGrace lets a user who deletes itself receive the response.
const revocationGrace = time.Second

var errUserDeleted = errors.New("the user or its credential was deleted")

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

// ObserveMetadata revokes the logins whose credential a command or a snapshot has deleted. It does not block.
func (a *Authority) ObserveMetadata(before, after *meta.Image) {
	if before.Access() == after.Access() {
		return
	}
	// A snapshot does not show whether a user got a new password, or was deleted and created again.
	skipsCommands := after.Index > before.Index+1
	r := &a.revocations
	r.mu.Lock()
	defer r.mu.Unlock()
	r.access, r.index = after.Access(), after.Index
	for c, entry := range r.entries {
		old, _ := before.Access().Credential(c.user, c.mechanism)
		current, exists := after.Access().Credential(c.user, c.mechanism)
		if !exists || skipsCommands && current != old {
			entry.cancel()
			delete(r.entries, c)
		}
	}
}

// untilDeleted returns a context that ends when the credential is deleted, or has ended if there is no such credential.
func (a *Authority) untilDeleted(c storedCredential) context.Context {
	image, r := a.Image(), &a.revocations
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry, found := r.entries[c]; found {
		return entry.ctx
	}
	access := image.Access()
	if r.index > image.Index {
		access = r.access
	}
	ctx, cancel := context.WithCancel(context.Background())
	if _, exists := access.Credential(c.user, c.mechanism); !exists {
		cancel()
		return ctx
	}
	if r.entries == nil {
		r.entries = map[storedCredential]revocation{}
	}
	r.entries[c] = revocation{ctx, cancel}
	return ctx
}

func (id *identity) revoked() bool { return id.untilDeleted != nil && id.untilDeleted.Err() != nil }

// RevocationWatch closes a connection whose user is deleted. The zero value watches nothing. It is safe for concurrent use.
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
	untilDeleted := s.who().untilDeleted
	if w.stopped || untilDeleted == nil {
		return
	}
	canceled := make(chan struct{})
	unregister := context.AfterFunc(untilDeleted, func() {
		select {
		case <-time.After(revocationGrace):
			closeConn(errUserDeleted)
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
