package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/accessname"
	"ringlog/meta"
)

type aclFilter = kmsg.DeleteACLsRequestFilter

type aclFlags struct {
	allow, deny, hosts, operations, topics, groups, transactions []string
	users, tokens                                                []string
	cluster                                                      bool
	pattern                                                      string
}

func (f *aclFlags) add(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.allow, "allow-principal", nil, "`principals` that are allowed, such as alice or User:alice")
	flags.StringArrayVar(&f.deny, "deny-principal", nil, "`principals` that are denied")
	flags.StringSliceVar(&f.operations, "operation", nil, "`operations`, such as read, write, create, describe or all")
	flags.StringSliceVar(&f.topics, "topic", nil, "topic `names`, or *")
	flags.StringArrayVar(&f.groups, "group", nil, "group `names`, or *")
	flags.StringArrayVar(&f.transactions, "transactional-id", nil, "transactional `ids`, or *")
	flags.StringArrayVar(&f.users, "user-principal", nil, "`owners` of delegation tokens, such as alice or User:alice, or *")
	flags.StringArrayVar(&f.tokens, "delegation-token", nil, "delegation token `ids`, or *")
	flags.BoolVar(&f.cluster, "cluster", false, "the cluster resource")
	flags.StringSliceVar(&f.hosts, "host", nil, "client IP `addresses` or CIDR ranges")
	flags.StringVar(&f.pattern, "resource-pattern-type", "", "`type` of the names: literal or prefixed; in filters also any or match")
}

// nameList is a flag that takes comma-separated names.
type nameList struct {
	flag   string
	syntax accessname.Syntax
	texts  *[]string
	// only returns the flags that select the ACLs of these names.
	only func(names []string) aclFlags
}

func (f *aclFlags) nameLists() []nameList {
	return []nameList{
		{"allow-principal", accessname.Users, &f.allow, func(names []string) aclFlags { return aclFlags{allow: names} }},
		{"deny-principal", accessname.Users, &f.deny, func(names []string) aclFlags { return aclFlags{deny: names} }},
		{"user-principal", accessname.Users, &f.users, func(names []string) aclFlags { return aclFlags{users: names} }},
		{"group", accessname.Names, &f.groups, func(names []string) aclFlags { return aclFlags{groups: names} }},
		{"transactional-id", accessname.Names, &f.transactions, func(names []string) aclFlags { return aclFlags{transactions: names} }},
		{"delegation-token", accessname.Names, &f.tokens, func(names []string) aclFlags { return aclFlags{tokens: names} }},
	}
}

// splitLists replaces each list by its names, unless isName says that the whole text is a name.
func (f *aclFlags) splitLists(isName func(list nameList, text string) (bool, error)) error {
	for _, list := range f.nameLists() {
		var all []string
		for _, text := range *list.texts {
			whole, err := isName(list, text)
			if err != nil {
				return err
			}
			names := []string{text}
			if !whole {
				if names, err = list.syntax.Split(text); err != nil {
					return usageErrorf("--%s: %w", list.flag, err)
				}
			}
			all = append(all, names...)
		}
		*list.texts = all
	}
	return nil
}

// filters returns every combination of the flags. What is not given matches anything.
func (f *aclFlags) filters(defaultPattern string) ([]aclFilter, error) {
	pattern, err := kmsg.ParseACLResourcePatternType(cmp.Or(f.pattern, defaultPattern))
	if err != nil {
		return nil, usageErrorf("--resource-pattern-type %q is not literal, prefixed, any or match", f.pattern)
	}
	for _, list := range [][]string{f.operations, f.topics, f.hosts} {
		if list != nil && len(list) == 0 { // such as an unset shell variable, which must not match everything
			return nil, usageErrorf("--operation, --topic and --host must not be empty")
		}
	}
	var operations, hosts []func(*aclFilter)
	for _, name := range f.operations {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return nil, usageErrorf("--operation %q is not all, read, write, create, delete, alter, describe, describe-configs, alter-configs, create-tokens, describe-tokens or idempotent-write", name)
		}
		operations = append(operations, func(a *aclFilter) { a.Operation = op })
	}
	for _, host := range f.hosts {
		hosts = append(hosts, func(a *aclFilter) { a.Host = &host })
	}
	anything := aclFilter{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: pattern, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	return varyFilters(varyFilters(varyFilters(varyFilters([]aclFilter{anything}, f.principals()), f.resources()), operations), hosts), nil
}

// checkNames rejects new ACLs that cannot match, before any of them is created.
func (f *aclFlags) checkNames(acls []aclFilter) error {
	var err error
	for _, principal := range slices.Concat(f.allow, f.deny, f.users) {
		err = cmp.Or(err, accessname.CheckPrincipal(principal))
	}
	var bindings []meta.ACL
	for _, acl := range acls {
		pattern := meta.ACLPattern{Resource: meta.ACLResource(acl.ResourceType), Name: textOf(acl.ResourceName), Prefixed: acl.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed}
		bindings = append(bindings, meta.ACL{ACLPattern: pattern, Principal: textOf(acl.Principal), Host: cmp.Or(textOf(acl.Host), "*"),
			Operation: meta.Operation(acl.Operation), Deny: acl.PermissionType == kmsg.ACLPermissionTypeDeny})
	}
	if err = cmp.Or(err, accessname.CheckACLs(bindings)); err != nil {
		return usageErrorf("%w", err)
	}
	return nil
}

func varyFilters(filters []aclFilter, choices []func(*aclFilter)) (varied []aclFilter) {
	if len(choices) == 0 {
		return filters
	}
	for _, filter := range filters {
		for _, choose := range choices {
			choose(&filter)
			varied = append(varied, filter)
		}
	}
	return varied
}

func (f *aclFlags) principals() (choices []func(*aclFilter)) {
	for permission, names := range [][]string{kmsg.ACLPermissionTypeAllow: f.allow, kmsg.ACLPermissionTypeDeny: f.deny} {
		for _, name := range names {
			name = "User:" + strings.TrimPrefix(name, "User:")
			choices = append(choices, func(a *aclFilter) { a.Principal, a.PermissionType = &name, kmsg.ACLPermissionType(permission) })
		}
	}
	return choices
}

func (f *aclFlags) resources() (choices []func(*aclFilter)) {
	byType := [][]string{meta.ACLTopic: f.topics, meta.ACLGroup: f.groups, meta.ACLTransactionalID: f.transactions, meta.ACLDelegationToken: f.tokens, meta.ACLUser: nil}
	for _, name := range f.users {
		if name != "*" && name != "" { // as a prefix, "User:" would match everyone
			name = "User:" + strings.TrimPrefix(name, "User:")
		}
		byType[meta.ACLUser] = append(byType[meta.ACLUser], name)
	}
	if f.cluster {
		byType[meta.ACLCluster] = []string{meta.ClusterResourceName}
	}
	for resource, names := range byType {
		for _, name := range names {
			choices = append(choices, func(a *aclFilter) { a.ResourceName, a.ResourceType = &name, kmsg.ACLResourceType(resource) })
		}
	}
	return choices
}
