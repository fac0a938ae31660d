package kerberos

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"sync"
	"time"
)

const (
	// rejectedPauseMin exceeds the usual 30 minutes after which Active Directory forgets failed logins.
	rejectedPauseMin = time.Hour
	rejectedPauseMax = 24 * time.Hour
	backoffsMax      = 1024
)

// wrongSecret matches the KDC's errors that count towards a lockout. The library keeps only their text.
var wrongSecret = regexp.MustCompile(`KDC_ERR_PREAUTH_FAILED|KRB_AP_ERR_BAD_INTEGRITY`)

// backoffs belong to the process, because each mirror has its own clients and recreates them.
var backoffs = struct {
	sync.Mutex
	bySecret map[[sha256.Size]byte]*backoff
}{bySecret: map[[sha256.Size]byte]*backoff{}}

// backoff keeps a wrong password or key from locking its account.
type backoff struct {
	mu    sync.Mutex // held during a login
	pause time.Duration
	until time.Time
	err   error
}

func backoffFor(who principal, secret string, kdcs []string) *backoff {
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", who, secret, kdcs))
	backoffs.Lock()
	defer backoffs.Unlock()
	if backoffs.bySecret[key] == nil {
		if len(backoffs.bySecret) >= backoffsMax {
			clear(backoffs.bySecret)
		}
		backoffs.bySecret[key] = new(backoff)
	}
	return backoffs.bySecret[key]
}

// try calls logIn unless the KDC has recently rejected the secret.
func (b *backoff) try(now time.Time, logIn func() error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.until) {
		return b.err
	}
	err := logIn()
	if err == nil {
		b.pause = 0
	}
	if err == nil || !wrongSecret.MatchString(err.Error()) {
		return err
	}
	b.pause = min(max(2*b.pause, rejectedPauseMin), rejectedPauseMax)
	b.until = now.Add(b.pause)
	b.err = fmt.Errorf("wrong password or key, which this process will not retry before %s: %w", b.until.UTC().Format(time.RFC3339), err)
	return b.err
}
