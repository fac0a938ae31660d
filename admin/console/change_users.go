package console

import (
	"cmp"
	"slices"

	"ringlog/admin/accessname"
	"ringlog/extension/gateway"
	"ringlog/meta"
)

func setUserCommand(r *request) commandLine {
	return cli("user", "create", "--password-stdin").option("--mechanism", r.text("mechanism")).
		when(r.flag("planned_rotation"), "--planned-rotation").operands(r.form.Get("user")) + " < password.txt"
}

func (c *Console) setUser(r *request) (*outcome, error) {
	password := r.form.Get("password")
	mistyped := r.form.Has("repeat") && r.form.Get("repeat") != password
	r.form.Del("password") // pages build addresses from the parameters
	r.form.Del("repeat")
	if mistyped {
		return nil, invalid("the two passwords differ")
	}
	if err := r.requireUnpadded("user"); err != nil && !r.flag("existing") {
		return nil, err
	}
	if err := accessname.CheckUser(r.form.Get("user")); err != nil && !r.flag("existing") {
		return nil, invalid("%v", err)
	}
	options := gateway.PasswordOptions{PlannedRotation: r.flag("planned_rotation"), MustExist: r.flag("existing")}
	user, result := r.form.Get("user"), &outcome{next: link("users")}
	if !options.MustExist && !slices.ContainsFunc(r.image.Access().Credentials, func(stored meta.Credential) bool { return stored.User == user }) {
		result.Created, result.next = true, link("users", "created", "true")
	}
	return result, c.operator(r).SetPassword(r.ctx, user, cmp.Or(r.text("mechanism"), "SCRAM-SHA-256"), meta.Secret(password), options)
}

func deleteUserCommand(r *request) commandLine {
	return cli("user", "delete").operands(r.form.Get("user"))
}

func (c *Console) deleteUser(r *request) (*outcome, error) {
	user := r.form.Get("user")
	if err := r.confirms(user); err != nil {
		return nil, err
	}
	return &outcome{next: link("users")}, c.operator(r).DeleteUser(r.ctx, user, r.flag("accept_lockout"))
}
