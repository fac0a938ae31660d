package security

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"

	"ringlog/meta"
)

const (
	hashCacheLifetime   = time.Minute
	hashCacheEntriesMax = 10_000
)

// hashCache spares repeated logins the password hash, which takes milliseconds. It holds only whether a password fits a
// verifier, which never changes. Callers still read the current verifier and make every other check on each login.
//
// Only a successful login adds results, so guesses stay slow and cannot displace anything. Its mismatches are added too,
// because a user with only a SCRAM-SHA-512 verifier is first checked against a decoy. The zero value is ready for use.
type hashCache struct {
	mu sync.Mutex
	// results is dropped hashCacheLifetime after its first entry, also on an idle broker.
	results map[meta.Credential]hashResult
}

type hashResult struct {
	digest  [sha256.Size]byte
	matches bool
}

// digestKey exists only in the memory of this process.
var digestKey = sync.OnceValue(func() []byte { return []byte(rand.Text()) })

// passwordCheck compares the password of one login with verifiers.
type passwordCheck struct {
	cache    *hashCache
	password string
	computed map[meta.Credential]hashResult
}

func (c *hashCache) begin(password string) passwordCheck {
	return passwordCheck{cache: c, password: password}
}

func (p *passwordCheck) matches(verifier meta.Credential) bool {
	var result hashResult
	mac := hmac.New(sha256.New, digestKey())
	mac.Write([]byte(verifier.Salt)) // so that equal passwords have different digests
	mac.Write([]byte(p.password))
	mac.Sum(result.digest[:0])

	p.cache.mu.Lock()
	cached, found := p.cache.results[verifier]
	p.cache.mu.Unlock()
	if found && hmac.Equal(cached.digest[:], result.digest[:]) {
		return cached.matches
	}

	result.matches = HasPassword(verifier, p.password)
	if p.computed == nil {
		p.computed = map[meta.Credential]hashResult{}
	}
	p.computed[verifier] = result
	return result.matches
}

// remember adds the computed results while there is room. REQUIRES: the password was accepted.
func (p *passwordCheck) remember() {
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	for verifier, result := range p.computed {
		if c.results == nil {
			c.results = map[meta.Credential]hashResult{}
			time.AfterFunc(hashCacheLifetime, c.drop)
		}
		if len(c.results) < hashCacheEntriesMax {
			c.results[verifier] = result
		}
	}
}

func (c *hashCache) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results = nil
}
