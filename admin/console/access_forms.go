package console

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"ringlog/meta"
)

// MayAlterAccess reports whether the user may change users.
func (s *screen) MayAlterAccess() bool {
	return s.Request.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName)
}

// MayAlterACLs also needs an authorizer.
func (s *screen) MayAlterACLs() bool { return s.MayAlterAccess() && s.Request.Session().Enforcing() }

// MayConfigure reports whether the user may change quotas and broker settings.
func (s *screen) MayConfigure() bool {
	return s.Request.Allows(meta.OpAlterConfigs, meta.ACLCluster, meta.ClusterResourceName)
}

// MayDeleteGroup reports whether the user may delete a group or queue.
func (s *screen) MayDeleteGroup(id string) bool {
	return s.Request.Allows(meta.OpDelete, meta.ACLGroup, id)
}

// MayReadGroup reports whether the user has the group's ACL for a reset or a re-drive.
func (s *screen) MayReadGroup(id string) bool {
	return s.Request.Allows(meta.OpRead, meta.ACLGroup, id)
}

// FormAddress returns the address of this page with only the named parameters. Unlike a hidden field, it keeps line
// breaks and invalid UTF-8, so that a form changes exactly the row that led to it.
func (s *screen) FormAddress(names ...string) string {
	values := url.Values{}
	for _, name := range names {
		if s.form.Has(name) {
			values[name] = s.form[name]
		}
	}
	return withParameters(link(s.Page.Name), values)
}

// ParamHas reports whether a repeated parameter has a value.
func (s *screen) ParamHas(name, value string) bool { return slices.Contains(s.form[name], value) }

// requireAbsent rejects parameters that the other parameters leave without effect.
func (r *request) requireAbsent(reason string, names ...string) error {
	for _, name := range names {
		if r.text(name) != "" {
			return invalid("%s has no effect %s", name, reason)
		}
	}
	return nil
}

// confirms checks that the user has entered a name, as it is or as pages show it.
func (r *request) confirms(name string) error {
	if entered := r.form.Get("confirm"); name == "" || entered != name && entered != exactName(name) {
		return invalid("to confirm, enter the name exactly")
	}
	return nil
}

// requireUnpadded rejects typed names with surrounding blanks. Both trimming and keeping them could miss the name that
// the user meant.
func (r *request) requireUnpadded(names ...string) error {
	for _, name := range names {
		if r.form.Get(name) != r.text(name) {
			return invalid("%s starts or ends with a blank; remove it, or use the command line for such a name", name)
		}
	}
	return nil
}

// exactName shows a whole name, quoted if a page would make it look like another.
func exactName(name string) string {
	if utf8.ValidString(name) && name == strings.Join(strings.Fields(name), " ") && !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return name
	}
	return strings.ReplaceAll(strconv.Quote(name), "  ", ` \x20`)
}

// Exact is exactName for templates.
func (*screen) Exact(name string) string { return exactName(name) }

// MayGrantTo reports whether the ACL form can name just this user: a text field drops line breaks, and * is everyone.
func (s *screen) MayGrantTo(user string) bool {
	return s.MayAlterACLs() && user != "*" && exactName(user) == user
}
