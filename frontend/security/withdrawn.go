package security

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"ringlog/meta"
)

var errWithdrawn = errors.New("the credential was deleted or changed in newer metadata than the quorum's")

// storedCredential names the meta.Credential that a login has matched. It is zero after any other login.
type storedCredential struct {
	user      string
	mechanism int8
}

// withdrawn is the access that newer metadata than the quorum's has taken away.
type withdrawn struct {
	reports        []meta.Withdrawal
	credentials    map[storedCredential]bool
	allCredentials bool
	tokens         map[string]bool

	building sync.Mutex
	acls     atomic.Pointer[changedACLs]
}

// changedACLs has the result of meta.Withdrawal.ChangedACLs for each report.
type changedACLs struct {
	current *meta.Access
	changed []*meta.Access
}

// Withdraw replaces the reports that restrict all sessions, including open ones. They never add access.
func (a *Authority) Withdraw(reports []meta.Withdrawal) {
	if len(reports) == 0 {
		a.withdrawn.Store(nil)
		return
	}
	w := &withdrawn{reports: reports, credentials: map[storedCredential]bool{}, tokens: map[string]bool{}}
	for _, report := range reports {
		for _, id := range report.Tokens {
			w.tokens[id] = true
		}
		credentials, all := report.WithdrawnCredentials()
		w.allCredentials = w.allCredentials || all
		for _, c := range credentials {
			w.credentials[storedCredential{c.User, c.Mechanism}] = true
		}
	}
	a.withdrawn.Store(w)
}

func (a *Authority) isWithdrawn(c storedCredential) bool {
	w := a.withdrawn.Load()
	if w == nil || c == (storedCredential{}) {
		return false
	}
	return w.credentials[c] || w.allCredentials && !slices.Contains(a.superUsers, userPrefix+c.user)
}

// changedACLs returns the further sets of ACLs that must allow a request. A nil one allows nothing.
func (a *Authority) changedACLs(current *meta.Access) []*meta.Access {
	w := a.withdrawn.Load()
	if w == nil {
		return nil
	}
	if built := w.acls.Load(); built != nil && built.current == current {
		return built.changed
	}
	w.building.Lock()
	defer w.building.Unlock()
	built := w.acls.Load()
	if built == nil || built.current != current {
		built = &changedACLs{current: current}
		for _, report := range w.reports {
			built.changed = append(built.changed, report.ChangedACLs(current))
		}
		w.acls.Store(built)
	}
	return built.changed
}
