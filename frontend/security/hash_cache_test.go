package security

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/limits"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

func verifierFor(t *testing.T, mechanism int8, password string) meta.Credential {
	c, err := withPassword(meta.Credential{User: "bob", Mechanism: mechanism, Iterations: iterationsMin, Salt: "salt"}, password)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRepeatedLoginSkipsOnlyTheHash(t *testing.T) {
	for _, mechanism := range []int8{scramSHA256, scramSHA512} {
		s := aliceWith(t, meta.AlterAccess{Credentials: []meta.Credential{verifierFor(t, mechanism, "old")}})
		authority := s.listener.authority
		expect := func(user, password string, want error) {
			t.Helper()
			if _, err := s.checkPassword(user, password); err != want {
				t.Errorf("mechanism %d, %s with %q: %v, want %v", mechanism, user, password, err, want)
			}
		}
		change := func(c meta.Credential) {
			image, _, _, err := meta.Apply(authority.Image(), authority.Image().Index+1, meta.AlterAccess{Credentials: []meta.Credential{c}})
			if err != nil {
				t.Fatal(err)
			}
			authority.Image = func() *meta.Image { return image }
		}
		expect("bob", "guess", errPassword)
		if len(authority.hashes.results) != 0 {
			t.Error("a failed login was cached")
		}
		expect("bob", "old", nil)
		check := authority.hashes.begin("old")
		if check.matches(credential(s.access(), "bob", scramSHA256)); !check.matches(credential(s.access(), "bob", mechanism)) || len(check.computed) > 0 {
			t.Errorf("mechanism %d: the next login computes %d hashes", mechanism, len(check.computed))
		}
		expect("bob", "old", nil)
		expect("bob", "guess", errPassword)
		expect("eve", "old", errPassword)

		authority.withdrawn.Store(&withdrawn{allCredentials: true})
		expect("bob", "old", errWithdrawn)
		authority.Withdraw(nil)

		change(verifierFor(t, mechanism, "new"))
		expect("bob", "old", errPassword)
		expect("bob", "new", nil)
		change(meta.Credential{User: "bob", Mechanism: mechanism})
		expect("bob", "new", errPassword)
	}
}

func TestHashCacheIsBoundedAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache hashCache
		check := cache.begin("password")
		check.computed = map[meta.Credential]hashResult{}
		for i := range hashCacheEntriesMax + 1 {
			check.computed[meta.Credential{User: fmt.Sprint(i)}] = hashResult{}
		}
		size := func() int {
			cache.mu.Lock()
			defer cache.mu.Unlock()
			return len(cache.results)
		}
		for range 2 {
			if check.remember(); size() != hashCacheEntriesMax {
				t.Errorf("the cache has %d entries", size())
			}
			if <-time.After(hashCacheLifetime + time.Second); size() != 0 {
				t.Errorf("%d entries outlive their time", size())
			}
		}
	})
}

func TestHashingWaitIsCounted(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.PasswordHashing, 1)
	for range cap(hashing) {
		hashing <- struct{}{}
	}
	testenv.BlockAtLimit(t, limits.PasswordHashing, func() {
		_, _ = withPassword(meta.Credential{Mechanism: scramSHA256, Iterations: 1}, "password")
	}, func() {
		for range cap(hashing) {
			<-hashing
		}
	})
}
