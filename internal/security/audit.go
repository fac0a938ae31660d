package security

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"ringlog/meta"
)

const (
	eventFailed     = "authentication_failed"
	eventDenied     = "denied"
	eventAuthorized = "authorized"
	eventChanged    = "changed"

	rejectionsPerSecond = 100
	detailBytesMax      = 1024
)

// Audit writes the audit log. Failures and denials are rate-limited; the next entry counts those dropped.
type Audit struct {
	Logger *slog.Logger

	mu              sync.Mutex
	second          int64
	logged, dropped int
}

func (a *Audit) admit(event string) (dropped int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now().Unix(); now != a.second {
		a.second, a.logged = now, 0
	}
	if event == eventFailed || event == eventDenied {
		if a.logged++; a.logged > rejectionsPerSecond {
			a.dropped++
			return 0, false
		}
	}
	dropped, a.dropped = a.dropped, 0
	return dropped, true
}

func (s *Session) audit(event, detail string) {
	if s == nil {
		return
	}
	switch event {
	case eventFailed:
		s.listener.authority.Metrics.AuthenticationFailures.Add(1)
	case eventDenied:
		s.listener.authority.Metrics.Denials.Add(1)
	}
	a := s.listener.authority.Audit
	if a == nil {
		return
	}
	if dropped, ok := a.admit(event); ok {
		a.Logger.Info("audit", "event", event, "principal", s.principal(), "address", s.address.String(), "listener", s.listener.name,
			"detail", detail[:min(len(detail), detailBytesMax)], "dropped", dropped)
	}
}

func (s *Session) auditFailure(user string, reason error) {
	s.audit(eventFailed, fmt.Sprintf("user %.256q: %v", user, reason))
}

func (s *Session) auditDecision(event string, op meta.Operation, resource meta.ACLResource, name string) {
	s.audit(event, op.String()+" "+resource.String()+":"+name)
}

// AuditChange records a committed change of ACLs, users or quotas.
func (s *Session) AuditChange(command meta.AlterAccess) {
	for _, acl := range command.AddACLs {
		s.audit(eventChanged, fmt.Sprintf("create ACL %+v", acl))
	}
	for _, acl := range command.RemoveACLs {
		s.audit(eventChanged, fmt.Sprintf("delete ACL %+v", acl))
	}
	for _, c := range command.Credentials {
		verb := "set"
		if c.Iterations == 0 {
			verb = "delete"
		}
		s.audit(eventChanged, fmt.Sprintf("%s %s credential of %s", verb, scramMechanisms[c.Mechanism].name, c.User))
	}
	for _, quota := range command.Quotas {
		s.audit(eventChanged, fmt.Sprintf("set quota %+v", quota))
	}
}
