package topicadmin

import (
	"context"
	"errors"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// ErrNoAuthorizer rejects a request about ACLs.
var ErrNoAuthorizer = errors.New("no authorizer is configured on the broker")

// CheckAuthorizer returns ErrNoAuthorizer if ACLs are off.
func (c Client) CheckAuthorizer() error {
	if !c.Security.Enforcing() {
		return ErrNoAuthorizer
	}
	return nil
}

// AlterAccess commits and audits a change that the caller has authorized.
func (c Client) AlterAccess(ctx context.Context, command meta.AlterAccess) error {
	if len(command.AddACLs)+len(command.RemoveACLs)+len(command.Credentials)+len(command.Quotas) == 0 {
		return nil
	}
	err := c.Broker.AlterAccess(ctx, command)
	if security.Committed(err) {
		c.Security.AuditChange(command)
	}
	return err
}
