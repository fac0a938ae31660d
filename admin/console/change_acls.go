package console

import (
	"cmp"
	"slices"
	"strings"

	"ringlog/admin/accessname"
	"ringlog/meta"
)

// grant is some operations on one resource pattern.
type grant struct {
	resource   meta.ACLResource
	name       string
	operations []meta.Operation
}

// aclForm is the bindings that a form describes. common has all but the resource and the operation.
type aclForm struct {
	common meta.ACL
	grants []grant
	// err says why the parameters are ambiguous.
	err error
}

func (r *request) aclForm(principal, host string, grants ...grant) aclForm {
	common := meta.ACL{ACLPattern: meta.ACLPattern{Prefixed: r.flag("prefixed")}, Principal: principal, Host: host, Deny: r.flag("deny")}
	return aclForm{common: common, grants: grants}
}

// grant leaves an unknown resource type or operation zero, which no ACL can have.
func (r *request) grant(name string) grant {
	g := grant{resource: meta.ParseACLResource(r.text("resource_type")), name: name}
	for _, text := range r.form["operation"] {
		if op := meta.ParseOperation(text); !slices.Contains(g.operations, op) {
			g.operations = append(g.operations, op)
		}
	}
	if g.operations == nil {
		g.operations = []meta.Operation{0}
	}
	if g.resource == meta.ACLCluster {
		g.name = cmp.Or(name, meta.ClusterResourceName)
	}
	return g
}

// newACLs expands the presets as --producer and --consumer of kafka-acls.sh do.
func (r *request) newACLs() aclForm {
	f := r.aclForm(userPrincipal(r.text("principal")), cmp.Or(r.text("host"), "*"))
	f.err = cmp.Or(r.requireUnpadded("principal", "resource_name", "group", "transactional_id"), r.checkPreset())
	add := func(resource meta.ACLResource, parameter string, operations ...meta.Operation) {
		f.grants = append(f.grants, grant{resource, r.text(parameter), operations})
	}
	switch r.text("preset") {
	case "producer":
		if add(meta.ACLTopic, "topic", meta.OpWrite, meta.OpDescribe, meta.OpCreate); r.text("transactional_id") != "" {
			add(meta.ACLTransactionalID, "transactional_id", meta.OpWrite, meta.OpDescribe)
		}
	case "consumer":
		add(meta.ACLTopic, "topic", meta.OpRead, meta.OpDescribe)
		add(meta.ACLGroup, "group", meta.OpRead)
	default:
		f.grants = []grant{r.grant(r.text("resource_name"))}
	}
	unmatched := cmp.Or(accessname.CheckPrincipal(r.text("principal")), accessname.CheckACLs(f.bindings()), f.checkNoList())
	if f.err == nil && unmatched != nil {
		f.err = invalid("%v", unmatched)
	}
	return f
}

// checkNoList accepts a comma in a resource's name unless a mistake would leave access open.
func (f aclForm) checkNoList() error {
	err := accessname.Users.CheckOne(strings.TrimPrefix(f.common.Principal, "User:"))
	for _, g := range f.grants {
		if g.resource == meta.ACLUser {
			err = cmp.Or(err, accessname.Users.CheckOne(g.name))
		} else if f.common.Deny {
			err = cmp.Or(err, accessname.Names.CheckOne(g.name))
		}
	}
	return err
}

// checkPreset rejects the parameters of the other kinds of form.
func (r *request) checkPreset() error {
	switch preset := r.text("preset"); preset {
	case "producer":
		return r.requireAbsent("with the preset producer", "resource_type", "resource_name", "operation", "group")
	case "consumer":
		return r.requireAbsent("with the preset consumer", "resource_type", "resource_name", "operation", "transactional_id")
	case "":
		return r.requireAbsent("without a preset; use resource_type and resource_name", "topic", "group", "transactional_id")
	default:
		return invalid("preset must be producer or consumer, not %.40q", preset)
	}
}

// existingACL takes the fields of an aclRow unchanged.
func (r *request) existingACL() aclForm {
	f := r.aclForm(r.form.Get("principal"), r.form.Get("host"), r.grant(r.form.Get("resource_name")))
	if len(f.bindings()) != 1 {
		f.err = invalid("give one operation")
	}
	return f
}

func (f aclForm) bindings() (acls []meta.ACL) {
	for _, g := range f.grants {
		for _, op := range g.operations {
			acl := f.common
			acl.Resource, acl.Name, acl.Operation = g.resource, g.name, op
			acls = append(acls, acl)
		}
	}
	return acls
}

// command gives every flag, because one that is left out of a deletion matches anything.
func (f aclForm) command(verb string) commandLine {
	const unsupported = "# ringlog acl cannot name this principal or resource; use kafka-acls.sh"
	if f.err != nil || slices.ContainsFunc(f.bindings(), func(acl meta.ACL) bool { return acl.Check() != nil }) {
		return "# the form is incomplete or invalid" // a command could still apply a part of it
	}
	if !strings.HasPrefix(f.common.Principal, "User:") {
		return unsupported
	}
	permission, pattern := "--allow-principal", "literal"
	if f.common.Deny {
		permission = "--deny-principal"
	}
	if f.common.Prefixed {
		pattern = "prefixed"
	}
	var lines []string
	for _, g := range f.grants {
		name := accessname.Names.Quote(g.name)
		resource := map[meta.ACLResource][]string{meta.ACLTopic: {"--topic", listItem(g.name)}, meta.ACLGroup: {"--group", name},
			meta.ACLTransactionalID: {"--transactional-id", name}, meta.ACLCluster: {"--cluster"}, meta.ACLDelegationToken: {"--delegation-token", name}}[g.resource]
		if g.resource == meta.ACLUser && (g.name == "*" || strings.HasPrefix(g.name, "User:")) {
			resource = []string{"--user-principal", accessname.Users.Quote(g.name)}
		}
		if resource == nil {
			return unsupported
		}
		var operations []string
		for _, op := range g.operations {
			operations = append(operations, op.String())
		}
		line := cli("acl", verb, permission, accessname.Users.Quote(f.common.Principal), "--operation", strings.Join(operations, ",")).with(resource...)
		lines = append(lines, string(line.with("--resource-pattern-type", pattern, "--host", listItem(f.common.Host))))
	}
	return commandLine(strings.Join(lines, " &&\n"))
}

// listItem quotes text for a flag that takes comma-separated values.
func listItem(text string) string {
	if !strings.ContainsAny(text, ",\"\r\n") {
		return text
	}
	return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
}

func createACLsCommand(r *request) commandLine { return r.newACLs().command("create") }
func deleteACLCommand(r *request) commandLine  { return r.existingACL().command("delete") }

func (c *Console) createACLs(r *request) (*outcome, error) {
	f := r.newACLs()
	if f.err != nil {
		return nil, f.err
	}
	return &outcome{next: link("acls", "principal", f.common.Principal)}, c.operator(r).CreateACLs(r.ctx, f.bindings(), r.flag("accept_lockout"))
}

func (c *Console) deleteACL(r *request) (*outcome, error) {
	f := r.existingACL()
	if f.err != nil {
		return nil, f.err
	}
	return &outcome{next: link("acls")}, c.operator(r).DeleteACL(r.ctx, f.bindings()[0], r.flag("accept_lockout"))
}
