package meta

import "math"

const (
	kindAlterAccess        commandKind = 32
	kindAlterExistingUsers commandKind = 203
)

func (command AlterAccess) kind() commandKind {
	if command.ExistingUsers {
		return kindAlterExistingUsers
	}
	return kindAlterAccess
}

func (command AlterAccess) encode(e *encoder) {
	encodeList(e, command.AddACLs, e.acl)
	encodeList(e, command.RemoveACLs, e.acl)
	encodeList(e, command.Credentials, func(c Credential) {
		e.text(c.User)
		e.unsigned(uint64(c.Mechanism))
		e.signed(int64(c.Iterations))
		for _, secret := range []Secret{c.Salt, c.StoredKey, c.ServerKey} {
			e.text(string(secret))
		}
	})
	encodeList(e, command.Quotas, func(q Quota) {
		for _, text := range []string{q.User, q.ClientID, q.IP, q.Key} {
			e.text(text)
		}
		e.unsigned(math.Float64bits(q.Value))
	})
	e.text(string(command.DecoyKey))
	e.boolean(command.Bootstrap)
}

func decodeAlterAccess(d *decoder) Command {
	return AlterAccess{
		AddACLs: decodeList(d, d.acl), RemoveACLs: decodeList(d, d.acl),
		Credentials: decodeList(d, func() Credential {
			return Credential{d.text(), int8(d.enum("mechanism", 2)), d.int32(), Secret(d.text()), Secret(d.text()), Secret(d.text())}
		}),
		Quotas: decodeList(d, func() Quota {
			return Quota{QuotaEntity{d.text(), d.text(), d.text()}, d.text(), math.Float64frombits(d.unsigned())}
		}),
		DecoyKey: Secret(d.text()), Bootstrap: d.boolean(),
	}
}

func decodeAlterExistingUsers(d *decoder) Command {
	command := decodeAlterAccess(d).(AlterAccess)
	command.ExistingUsers = true
	return command
}

func (e *encoder) acl(a ACL) {
	e.unsigned(uint64(a.Resource))
	e.text(a.Name)
	e.boolean(a.Prefixed)
	e.text(a.Principal)
	e.text(a.Host)
	e.unsigned(uint64(a.Operation))
	e.boolean(a.Deny)
}

func (d *decoder) acl() ACL {
	pattern := ACLPattern{ACLResource(d.enum("resource type", uint64(ACLUser))), d.text(), d.boolean()}
	return ACL{pattern, d.text(), d.text(), Operation(d.enum("operation", uint64(opLast))), d.boolean()}
}

func hasAccess(image *Image) bool { return image.access != nil }

// encodeAccess writes the section as the command that recreates it.
func encodeAccess(e *encoder, image *Image) {
	a := image.access
	AlterAccess{AddACLs: a.ACLs, Credentials: a.Credentials, Quotas: a.Quotas, DecoyKey: a.DecoyKey}.encode(e)
}

func decodeAccess(d *decoder, image *Image) {
	if _, err := decodeAlterAccess(d).(AlterAccess).apply(&change{next: image}); err != nil {
		d.fail(err.Error())
	}
}
