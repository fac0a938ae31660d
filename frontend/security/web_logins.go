package security

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"

	"ringlog/meta"
)

// PollHeader marks an automatic request, which does not keep a session alive.
const PollHeader = "Ringlog-Poll"

const (
	loginIdleMax     = 30 * time.Minute
	loginLifetimeMax = 12 * time.Hour
	loginsMax        = 1024
	loginsPerUserMax = 32
)

type login struct {
	identity      *identity
	started, used time.Time
}

func (l *login) valid(access *meta.Access, now time.Time) bool {
	expired := !l.identity.expires.IsZero() && !now.Before(l.identity.expires)
	return !expired && now.Sub(l.used) < loginIdleMax && now.Sub(l.started) < loginLifetimeMax && !l.identity.outdated(access)
}

// loginKey is the hash of a cookie, so neither the time of a lookup nor a heap dump reveals one.
type loginKey [sha256.Size]byte

func loginKeyOf(cookie string) loginKey { return sha256.Sum256([]byte(cookie)) }

// logins are the sessions of a Web.
type logins struct {
	mu    sync.Mutex
	byKey map[loginKey]*login
}

// start returns the cookie of a new session. At a limit, it ends the least recently used one.
func (ls *logins) start(id *identity, now time.Time) (cookie string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.byKey == nil {
		ls.byKey = map[loginKey]*login{}
	}
	ls.makeRoom(loginsPerUserMax, func(l *login) bool { return l.identity.principal == id.principal })
	ls.makeRoom(loginsMax, func(*login) bool { return true })
	cookie = rand.Text()
	ls.byKey[loginKeyOf(cookie)] = &login{identity: id, started: now, used: now}
	return cookie
}

func (ls *logins) makeRoom(limit int, counts func(*login) bool) {
	var oldest loginKey
	count := 0
	for key, l := range ls.byKey {
		if counts(l) {
			if count++; count == 1 || l.used.Before(ls.byKey[oldest].used) {
				oldest = key
			}
		}
	}
	if count >= limit {
		delete(ls.byKey, oldest)
	}
}

// find returns the identity of a valid session, or nil. extend restarts its idle time.
func (ls *logins) find(cookie string, access *meta.Access, extend bool, now time.Time) *identity {
	key := loginKeyOf(cookie)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byKey[key]
	if l == nil || !l.valid(access, now) {
		delete(ls.byKey, key)
		return nil
	}
	if extend {
		l.used = now
	}
	return l.identity
}

// end returns the identity of the session that it ended, or nil.
func (ls *logins) end(cookie string) *identity {
	key := loginKeyOf(cookie)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byKey[key]
	if l == nil {
		return nil
	}
	delete(ls.byKey, key)
	return l.identity
}
