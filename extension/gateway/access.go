package gateway

import (
	"cmp"
	"context"
	"slices"

	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/meta"
)

type (
	// QuotaName is one part of a quota's entity.
	QuotaName = topicadmin.QuotaName
	// QuotaChange sets or removes one limit.
	QuotaChange = topicadmin.QuotaChange
)

// alterAccess requires op on the cluster and commits what plan returns. A change that the caller could not undo needs
// acceptLockout.
func (o *Operator) alterAccess(ctx context.Context, op meta.Operation, acceptLockout bool, plan func(*meta.Access) (meta.AlterAccess, error)) error {
	return o.do(ctx, func(ctx context.Context) error {
		if err := o.authorize(op, meta.ACLCluster, meta.ClusterResourceName); err != nil {
			return err
		}
		command, err := plan(o.g.Broker.Image().Access())
		if err != nil {
			return err
		}
		if !acceptLockout && o.session.security.LockedOutBy(command) {
			return fail(extension.ErrConflict, "this would lock you out: %s could no longer change users and ACLs; accept the lockout to continue", o.caller.Principal())
		}
		if err := o.session.mutations().AlterAccess(ctx, command); err != nil {
			return err
		}
		return o.session.mutations().CheckNoCredentialMissed(command.Credentials)
	})
}

// CreateACLs creates all the bindings, or none.
func (o *Operator) CreateACLs(ctx context.Context, acls []meta.ACL, acceptLockout bool) error {
	return o.alterAccess(ctx, meta.OpAlter, acceptLockout, func(*meta.Access) (meta.AlterAccess, error) {
		err := o.session.mutations().CheckAuthorizer()
		for _, acl := range acls {
			err = cmp.Or(err, acl.Check())
		}
		return meta.AlterAccess{AddACLs: acls}, err
	})
}

// DeleteACL deletes exactly one binding.
func (o *Operator) DeleteACL(ctx context.Context, acl meta.ACL, acceptLockout bool) error {
	return o.alterAccess(ctx, meta.OpAlter, acceptLockout, func(access *meta.Access) (meta.AlterAccess, error) {
		err := o.session.mutations().CheckAuthorizer()
		if err == nil && !slices.Contains(access.ACLs, acl) {
			err = fail(extension.ErrNotFound, "there is no such ACL")
		}
		return meta.AlterAccess{RemoveACLs: []meta.ACL{acl}}, err
	})
}

// PasswordOptions are the fields of topicadmin.PasswordChange that a user chooses.
type PasswordOptions struct{ PlannedRotation, MustExist bool }

// SetPassword creates a SCRAM user, or changes its password for all its mechanisms.
func (o *Operator) SetPassword(ctx context.Context, user, mechanism string, password meta.Secret, options PasswordOptions) error {
	return o.do(ctx, func(ctx context.Context) error {
		if err := o.authorize(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName); err != nil {
			return err
		}
		credentials, err := security.PasswordCredentials(o.g.Broker.Image().Access(), user, mechanism, password)
		if err != nil {
			return fail(extension.ErrInvalid, "%v", err)
		}
		_, err = o.session.mutations().SetPassword(ctx, topicadmin.PasswordChange{
			Credentials: credentials, PlannedRotation: options.PlannedRotation, MustExist: options.MustExist,
			IsCurrent: func(stored meta.Credential) bool { return security.HasPassword(stored, string(password)) },
		})
		return err
	})
}

// DeleteUser deletes all SCRAM credentials of a user.
func (o *Operator) DeleteUser(ctx context.Context, user string, acceptLockout bool) error {
	return o.alterAccess(ctx, meta.OpAlter, acceptLockout, func(access *meta.Access) (command meta.AlterAccess, err error) {
		for _, c := range access.Credentials {
			if c.User == user {
				command.Credentials = append(command.Credentials, meta.Credential{User: user, Mechanism: c.Mechanism})
			}
		}
		if command.Credentials == nil {
			err = fail(extension.ErrNotFound, "there is no user %.256q", user)
		}
		return command, err
	})
}

// AlterQuota sets or removes one quota.
func (o *Operator) AlterQuota(ctx context.Context, names []QuotaName, change QuotaChange) error {
	return o.alterAccess(ctx, meta.OpAlterConfigs, false, func(access *meta.Access) (command meta.AlterAccess, err error) {
		entity, err := topicadmin.QuotaEntity(names)
		if err == nil {
			command.Quotas, err = topicadmin.Quotas(entity, change)
		}
		if err == nil && change.Remove && access.Quota(entity, change.Key) == 0 {
			err = fail(extension.ErrNotFound, "there is no such quota")
		}
		return command, err
	})
}
