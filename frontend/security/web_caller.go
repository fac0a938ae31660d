package security

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"ringlog/meta"
)

const (
	// eventAccessed is a login, a logout, or a permitted request that changes nothing.
	eventAccessed = "accessed"
	// ConsoleClientID is the client id under which quotas apply to a Caller.
	ConsoleClientID = "ringlog-console"
)

// Caller is the authenticated sender of one HTTP request.
type Caller struct {
	web        *Web
	session    *Session
	hasSession bool
}

type callerKey struct{}

// CallerOf returns the Caller of a request. REQUIRES: the request has passed Web.Require.
func CallerOf(ctx context.Context) *Caller { return ctx.Value(callerKey{}).(*Caller) }

// Principal is "User:NAME", or "User:ANONYMOUS" on a port without login.
func (c *Caller) Principal() string { return c.session.principal() }

// Address is where the request came from.
func (c *Caller) Address() netip.Addr { return c.session.address }

// HasSession reports whether the caller logged in with Web.Login.
func (c *Caller) HasSession() bool { return c.hasSession }

// ReadOnly reports whether records and changes are off on this port.
func (c *Caller) ReadOnly() bool { return c.session.readOnly }

// Session returns the caller's session, which has no connection to mute.
func (c *Caller) Session() *Session { return c.session }

func describes(op meta.Operation) bool { return op == meta.OpDescribe || op == meta.OpDescribeConfigs }

// Allows decides like Authorize but audits nothing, which suits listings.
func (c *Caller) Allows(op meta.Operation, resource meta.ACLResource, name string) bool {
	return c.session.Allows(op, resource, name)
}

// DescribesAll reports whether the caller may describe the cluster and every topic and group, existing or not.
func (c *Caller) DescribesAll() bool { return c.session.describesAll() }

// Authorize decides on an operation and audits the outcome. For a change it waits until the entry is written.
func (c *Caller) Authorize(op meta.Operation, resource meta.ACLResource, name string) error {
	if !describes(op) && op != meta.OpRead {
		return c.AuthorizeChange(op, resource, name)
	}
	err := c.session.decide(op, resource, name)
	if err == nil {
		c.auditRead(op.String() + " " + resource.String() + ":" + name)
	}
	return err
}

// AuthorizeChange is Authorize for a change, whatever its operation: Kafka guards offset commits with Read.
func (c *Caller) AuthorizeChange(op meta.Operation, resource meta.ACLResource, name string) error {
	if err := c.session.decide(op, resource, name); err != nil {
		return err
	}
	return c.session.auditAuthorized(op, resource, name)
}

// Explain makes err name the missing ACL if it is a denial. The caller must already know the resource's name.
func (c *Caller) Explain(err error, op meta.Operation, resource meta.ACLResource, name string) error {
	if !errors.Is(err, denials[resource]) {
		return err
	}
	return fmt.Errorf("%s lacks the ACL for %s on %s %.249q%.0w", c.Principal(), op, strings.ToLower(resource.String()), name, err) // wraps err without its text
}

// Reserve counts usage against a quota, or returns ErrQuota if the caller is already over it.
func (c *Caller) Reserve(key string, amount int) error {
	return c.session.Spend(key, ConsoleClientID, amount)
}

// Charge counts usage that has already happened.
func (c *Caller) Charge(key string, amount int) { c.session.Owe(key, ConsoleClientID, float64(amount)) }

func (c *Caller) auditRead(detail string) {
	if c.session.listener.authority.Audit == nil {
		return
	}
	detail = detail[:min(len(detail), detailBytesMax)]
	if c.web.reads.isNew(auditedRead{c.Principal(), c.Address(), detail}, time.Now()) {
		c.session.audit(eventAccessed, detail)
	}
}

const (
	readAuditInterval = time.Minute
	readAuditsMax     = 1024
)

type auditedRead struct {
	principal string
	address   netip.Addr
	detail    string
}

// readAudit suppresses repeated entries for the same read, because open pages poll.
type readAudit struct {
	mu    sync.Mutex
	since time.Time
	seen  map[auditedRead]struct{}
}

func (a *readAudit) isNew(read auditedRead, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.since) >= readAuditInterval || len(a.seen) >= readAuditsMax {
		a.since, a.seen = now, map[auditedRead]struct{}{}
	}
	_, seen := a.seen[read]
	a.seen[read] = struct{}{}
	return !seen
}

// AuditStop records that the caller interrupted an operation of the console. It may block.
func (c *Caller) AuditStop(operation string) {
	c.session.audit(eventChanged, "stop operation "+operation)
	c.session.auditQueue().Flush(auditWait)
}
