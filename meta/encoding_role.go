package meta

import "slices"

const (
	kindSetRole         commandKind = 59
	kindStartController commandKind = 60
)

func (SetRole) kind() commandKind         { return kindSetRole }
func (StartController) kind() commandKind { return kindStartController }

func (command SetRole) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.id(command.DirectoryID)
	e.unsigned(uint64(command.Role))
}

func decodeSetRole(d *decoder) Command {
	return SetRole{ID: d.int32(), DirectoryID: d.id(), Role: d.role()}
}

func (d *decoder) role() Role { return Role(d.enum("role", uint64(RoleController))) }

func (command StartController) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.id(command.DirectoryID)
	e.signed(command.PreviousEpoch)
	e.text(command.Version)
	e.signed(int64(command.Level))
}

func decodeStartController(d *decoder) Command {
	return StartController{ID: d.int32(), DirectoryID: d.id(), PreviousEpoch: d.signed(), Version: d.text(), Level: FeatureLevel(d.int16())}
}

func hasRoles(image *Image) bool {
	return slices.ContainsFunc(image.members, func(m Member) bool { return m.Role != RoleCombined })
}

func encodeRoles(e *encoder, image *Image) {
	for _, m := range image.members {
		e.unsigned(uint64(m.Role))
		if m.Role != RoleController {
			continue
		}
		c, registered := image.Controller(m.ID)
		if e.boolean(registered); registered {
			e.signed(c.Session.Epoch)
			e.boolean(c.Session.Fenced)
			e.boolean(c.Session.Stopped)
			e.text(c.Version)
			e.signed(int64(c.Level))
		}
	}
}

func decodeRoles(d *decoder, image *Image) {
	for n := range image.members {
		m := &image.members[n]
		if m.Role = d.role(); m.Role != RoleController {
			continue
		}
		if _, both := image.Broker(m.ID); both {
			d.fail("a dedicated controller is also a broker")
		}
		if d.boolean() {
			session := Broker{ID: m.ID, Epoch: d.signed(), Fenced: d.boolean(), Stopped: d.boolean()}
			image.controllers = append(image.controllers, &Controller{Session: session, Version: d.text(), Level: FeatureLevel(d.int16())})
		}
	}
}
