package security

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/ratelog"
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

// auditWait is how long an administrative request waits for its audit entry to be written.
const auditWait = 5 * time.Second

// errAuditStalled rejects an administrative operation that would go unrecorded.
var errAuditStalled = fmt.Errorf("security: the audit log is blocked, so administrative operations are rejected: %w", context.DeadlineExceeded)

// Audit writes the audit log. Failures and denials are rate-limited; the next entry counts those dropped.
//
// If Logger is that of a logqueue.Queue, failures and denials never wait, because shards and event loops record them.
// The other events are never displaced, and their request waits for the write on its own goroutine.
type Audit struct {
	Logger *slog.Logger
	// BrokerLogger, if set, is told when the audit log is blocked.
	BrokerLogger *ratelog.Logger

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

func (s *Session) audit(event, detail string) { s.auditResource(event, detail, "") }

// auditResource writes an entry with the request's targets within one resource.
func (s *Session) auditResource(event, detail, resource string) {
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
	log := a.Logger
	if queue := s.auditQueue(); queue != nil && (event == eventAuthorized || event == eventChanged) {
		log = queue.KeptLogger()
	}
	if dropped, ok := a.admit(event); ok {
		if token := s.who().token; token != "" {
			log = log.With("token", token)
		}
		operation, targets := "", []string{}
		if s.request != nil {
			operation, targets = s.request.Operation, s.request.targetsOf(resource)
		}
		log.Info("audit", "event", event, "principal", s.principal(), "address", s.address.String(), "listener", s.listener.name,
			"detail", detail[:min(len(detail), detailBytesMax)], "dropped", dropped,
			"operation", operation[:min(len(operation), detailBytesMax)], "targets", targets)
	}
}

// auditQueue returns nil if entries are written synchronously or not at all.
func (s *Session) auditQueue() *logqueue.Queue {
	if s == nil {
		return nil
	}
	a := s.listener.authority.Audit
	if a == nil || !a.Logger.Enabled(context.Background(), slog.LevelInfo) {
		return nil
	}
	return logqueue.Of(a.Logger)
}

// auditAuthorized returns nil once the entry of a permitted administrative operation is written.
func (s *Session) auditAuthorized(op meta.Operation, resource meta.ACLResource, name string) error {
	queue := s.auditQueue()
	if !queue.Stalled() {
		if s.auditDecision(eventAuthorized, op, resource, name); queue.Flush(auditWait) {
			return nil
		}
	}
	if log := s.listener.authority.Audit.BrokerLogger; log != nil {
		log.Error("administrative operation rejected because the audit log is blocked", "principal", s.principal())
	}
	return errAuditStalled
}

func (s *Session) auditFailure(user string, reason error) {
	s.audit(eventFailed, fmt.Sprintf("user %.256q: %v", user, reason))
}

func (s *Session) auditDecision(event string, op meta.Operation, resource meta.ACLResource, name string) {
	s.auditResource(event, op.String()+" "+resource.String()+":"+name, name)
}

// AuditChange records a committed change of ACLs, users or quotas. It may block.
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
	s.auditQueue().Flush(auditWait) // the change is stored either way, and its entries stay queued
}

// AuditBrokerConfig records a committed change of broker settings. It may block.
func (s *Session) AuditBrokerConfig(a meta.ConfigAlteration) {
	target := fmt.Sprint("broker ", a.Broker)
	if a.Broker == meta.EveryBroker {
		target = "all brokers"
	}
	if a.Replace {
		s.audit(eventChanged, "configure "+target+": replace all settings")
	}
	for _, c := range a.Changes {
		detail := fmt.Sprintf("configure %s: %s %s", target, c.Op, c.Name)
		key, known := meta.AcceptedBrokerConfigKey(c.Name)
		isPublic := known && !key.Sensitive || IsRenewalSetting(c.Name) && !IsSecret(c.Name)
		if isPublic && c.Op != meta.ConfigDelete {
			detail += "=" + c.Value
		}
		s.audit(eventChanged, detail)
	}
	s.auditQueue().Flush(auditWait)
}

// AuditLogLevel records a change of a node's log level. It may block.
func (s *Session) AuditLogLevel(node int32, level slog.Level) {
	s.audit(eventChanged, fmt.Sprintf("set the log level of node %d to %s", node, level))
	s.auditQueue().Flush(auditWait)
}

// AuditRevokedToken records that a change of a password has revoked a token. It may block.
func (s *Session) AuditRevokedToken(t *meta.Token) {
	s.auditTokenChange(fmt.Sprintf("revoke delegation token %s of %s", t.ID, t.Owner))
}
