package topicadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/frontend/security"
	"ringlog/internal/base/overlap"
	"ringlog/meta"
)

// A password is usually replaced because it has leaked. The command and the console therefore end all that the old
// password has given: its connections on every node, and the user's delegation tokens. They end nothing if the password
// stays the same, or in a planned rotation. Kafka's own request never comes here: its salt is new each time, so the broker
// cannot tell a new password from one that an operator applies again.

// ErrMissedCredential is returned after a change to a user that was planned from outdated metadata.
var ErrMissedCredential = errors.New("the user has just received another credential, which is still valid; repeat the change")

const (
	passwordChangeTimeout = time.Minute
	tokenRevocationWidth  = 16
)

// PasswordChange sets the password of one user.
type PasswordChange struct {
	// Credentials are not empty, and have the new password for each mechanism of the user.
	Credentials []meta.Credential
	// IsCurrent reports whether a stored credential already has the new password.
	IsCurrent func(stored meta.Credential) bool
	// PlannedRotation keeps the connections and tokens of the old password.
	PlannedRotation bool
	// MustExist rejects a user that does not exist. The ACLs of a deleted user would apply to it again.
	MustExist bool
}

// PasswordResult says what a change has ended.
type PasswordResult struct {
	EndedLogins   bool
	RevokedTokens int
}

// SetPassword commits and audits a change that the caller has authorized. With ErrMissedCredential, it was committed.
func (c Client) SetPassword(ctx context.Context, change PasswordChange) (result PasswordResult, err error) {
	// A user who changes its own password loses the connection before the last step.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), passwordChangeTimeout)
	defer cancel()
	if err := c.Broker.CatchUp(ctx); err != nil {
		return result, err
	}
	access, user := c.Broker.Image().Access(), change.Credentials[0].User
	command := meta.AlterAccess{Credentials: slices.Clone(change.Credentials)}
	for i, credential := range command.Credentials {
		switch stored, exists := access.Credential(user, credential.Mechanism); {
		case exists && change.IsCurrent(stored):
			command.Credentials[i] = stored
		case exists:
			result.EndedLogins = !change.PlannedRotation
		}
	}
	proposal := command
	if !change.PlannedRotation {
		proposal = command.EndingLogins()
	}
	// Tokens go first, because a change that is repeated after a failure finds the password unchanged. The second pass
	// is for those that were created meanwhile.
	if err := c.revokeTokens(ctx, user, &result); err != nil {
		return result, err
	}
	if image := c.Broker.Image(); change.MustExist && image.Finalized(meta.FeatureEndedLogins) {
		proposal.ExistingUsers = true
	} else if change.MustExist { // older nodes cannot check that, so a deletion that is being committed goes unnoticed
		if err := image.Access().CheckUsersExist(command.Credentials); err != nil {
			return result, err
		}
	}
	err = c.Broker.AlterAccess(ctx, proposal)
	if security.Committed(err) {
		c.Security.AuditChange(command)
		err = errors.Join(err, c.revokeTokens(ctx, user, &result))
	}
	if err != nil {
		return result, err
	}
	return result, c.CheckNoCredentialMissed(command.Credentials)
}

// revokeTokens revokes the tokens that a deletion of the user would, if the change ends its logins.
func (c Client) revokeTokens(ctx context.Context, user string, result *PasswordResult) error {
	if !result.EndedLogins {
		return nil
	}
	tokens := c.Broker.Image().Access().TokensOf("User:" + user)
	failures := make([]error, len(tokens))
	overlap.Each(len(tokens), tokenRevocationWidth, func(i int) {
		failures[i] = c.Broker.AlterTokens(ctx, meta.SetTokenExpiry{ID: tokens[i].ID, PeriodMillis: -1})
	})
	var failure error
	for i, err := range failures {
		if security.Committed(err) {
			result.RevokedTokens++
			c.Security.AuditRevokedToken(tokens[i])
		}
		if err != nil && !errors.Is(err, meta.ErrTokenNotFound) {
			failure = fmt.Errorf("revoking the delegation token %s: %w", tokens[i].ID, err)
		}
	}
	return failure
}

// CheckNoCredentialMissed runs after a change of one user. The metadata that it was planned from may have lacked a
// credential, whose password would still be valid.
func (c Client) CheckNoCredentialMissed(changed []meta.Credential) error {
	if len(changed) == 0 {
		return nil
	}
	for _, stored := range c.Broker.Image().Access().Credentials {
		if stored.User == changed[0].User && !slices.ContainsFunc(changed, func(c meta.Credential) bool { return c.Mechanism == stored.Mechanism }) {
			return fmt.Errorf("user %.256q: %w", stored.User, ErrMissedCredential)
		}
	}
	return nil
}
