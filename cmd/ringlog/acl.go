package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type aclReport struct {
	Principal  string                      `json:"principal"`
	Host       string                      `json:"host"`
	Permission kmsg.ACLPermissionType      `json:"permission"`
	Operation  kmsg.ACLOperation           `json:"operation"`
	Resource   kmsg.ACLResourceType        `json:"resource_type"`
	Pattern    kmsg.ACLResourcePatternType `json:"pattern_type"`
	Name       string                      `json:"resource_name"`
}

func newACL(app *application) *cobra.Command {
	verb := func(use, short, example, pattern string, run func(context.Context, *kgo.Client, aclFilter) ([]aclReport, error)) *cobra.Command {
		command := &cobra.Command{Use: use, Short: short, Example: "  ringlog acl " + use + " " + example, Args: exactly()}
		var flags aclFlags
		flags.add(command.Flags())
		var yes bool
		if use == "delete" {
			command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
		}
		return app.withClient(command, func(ctx context.Context, client *kgo.Client, _ []string) error {
			err := flags.splitLists(func(list nameList, text string) (bool, error) {
				if use == "create" {
					return false, nil
				}
				return app.isNameInACL(ctx, client, list, text)
			})
			if err != nil {
				return err
			}
			filters, err := flags.filters(pattern)
			if err == nil && use == "create" {
				err = flags.checkNames(filters)
			}
			if err == nil && use == "delete" && app.interactive && !yes {
				err = app.confirmACLDeletion(ctx, client, filters)
			}
			all := []aclReport{}
			for i := 0; err == nil && i < len(filters); i++ {
				var acls []aclReport
				if acls, err = run(ctx, client, filters[i]); err == nil {
					all = append(all, acls...)
				}
			}
			if len(all) == 0 && use == "delete" {
				err = cmp.Or[error](err, &failure{exitNotFound, errors.New("no ACL matches"), "list them: ringlog acl list"})
			}
			if len(all) == 0 && err != nil {
				return err
			}
			return cmp.Or(err, app.printACLs(all)) // also what was done before an error
		})
	}
	return commandGroup("acl", "Manage access control lists",
		verb("create", "Create an ACL for every combination of the flags", "--allow-principal alice --operation read --topic orders", "literal", createACL),
		verb("list", "List the ACLs that match the flags", "--topic orders --resource-pattern-type match", "any", listACLs),
		verb("delete", "Delete and print the ACLs that match the flags", "--allow-principal alice --topic orders", "any", deleteACLs))
}

// isNameInACL reports whether an ACL has a name that looks like a list. A filter then means that name: taking it for a list
// would delete the ACLs of other names.
func (app *application) isNameInACL(ctx context.Context, client *kgo.Client, list nameList, text string) (bool, error) {
	if !list.syntax.IsList(text) {
		return false, nil
	}
	flags := list.only([]string{text})
	filters, err := flags.filters("any")
	if err != nil {
		return false, err
	}
	acls, err := listACLs(ctx, client, filters[0])
	if len(acls) > 0 {
		fmt.Fprintf(app.errorOutput, "warning: an ACL has the name %q, so --%s means that name; for several names, repeat the flag\n", text, list.flag)
	}
	return len(acls) > 0, err
}

// confirmACLDeletion asks if filters that do not name deny rules match some, because deleting those grants access.
func (app *application) confirmACLDeletion(ctx context.Context, client *kgo.Client, filters []aclFilter) error {
	var denials []aclReport
	for _, f := range filters {
		if f.PermissionType != kmsg.ACLPermissionTypeAny || f.ResourceName == nil {
			continue
		}
		f.PermissionType = kmsg.ACLPermissionTypeDeny
		matching, err := listACLs(ctx, client, f)
		if err != nil {
			return err
		}
		denials = append(denials, matching...)
	}
	if len(denials) == 0 {
		return nil
	}
	table(app.errorOutput, aclRows(denials))
	fmt.Fprint(app.errorOutput, "This also deletes these deny rules, which can grant access.")
	return app.goOn(ctx, "nothing was deleted")
}

func (app *application) printACLs(acls []aclReport) error {
	return app.print(acls, func() { table(app.output, aclRows(acls)) })
}

func aclRows(acls []aclReport) [][]string {
	rows := [][]string{{"PRINCIPAL", "HOST", "PERMISSION", "OPERATION", "RESOURCE", "PATTERN", "NAME"}}
	for _, a := range acls {
		rows = append(rows, []string{printable(a.Principal), printable(a.Host), a.Permission.String(), a.Operation.String(), a.Resource.String(), a.Pattern.String(), printable(a.Name)})
	}
	return rows
}

func createACL(ctx context.Context, client *kgo.Client, f aclFilter) ([]aclReport, error) {
	if f.Principal == nil || f.ResourceName == nil || f.Operation == kmsg.ACLOperationAny {
		return nil, usageErrorf("an ACL needs --allow-principal or --deny-principal, --operation, and --topic, --group, --transactional-id, --user-principal, --delegation-token or --cluster")
	}
	a := aclReport{*f.Principal, *cmp.Or(f.Host, new("*")), f.PermissionType, f.Operation, f.ResourceType, f.ResourcePatternType, *f.ResourceName}
	response, err := (&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		Principal: a.Principal, Host: a.Host, PermissionType: a.Permission, Operation: a.Operation, ResourceType: a.Resource, ResourcePatternType: a.Pattern, ResourceName: a.Name,
	}}}).RequestWith(ctx, client)
	if err != nil || len(response.Results) == 0 {
		return nil, err
	}
	return []aclReport{a}, responseError(response.Results[0].ErrorCode, response.Results[0].ErrorMessage)
}

func listACLs(ctx context.Context, client *kgo.Client, f aclFilter) (acls []aclReport, err error) {
	response, err := (&kmsg.DescribeACLsRequest{
		Principal: f.Principal, Host: f.Host, PermissionType: f.PermissionType, Operation: f.Operation,
		ResourceType: f.ResourceType, ResourcePatternType: f.ResourcePatternType, ResourceName: f.ResourceName,
	}).RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, r := range response.Resources {
		for _, a := range r.ACLs {
			acls = append(acls, aclReport{a.Principal, a.Host, a.PermissionType, a.Operation, r.ResourceType, r.ResourcePatternType, r.ResourceName})
		}
	}
	return acls, responseError(response.ErrorCode, response.ErrorMessage)
}

func deleteACLs(ctx context.Context, client *kgo.Client, f aclFilter) (acls []aclReport, err error) {
	if f.Principal == nil && f.ResourceName == nil {
		return nil, usageErrorf("name a principal or a resource whose ACLs to delete")
	}
	response, err := (&kmsg.DeleteACLsRequest{Filters: []aclFilter{f}}).RequestWith(ctx, client)
	if err != nil || len(response.Results) == 0 {
		return nil, err
	}
	result := response.Results[0]
	for _, a := range result.MatchingACLs {
		acls = append(acls, aclReport{a.Principal, a.Host, a.PermissionType, a.Operation, a.ResourceType, a.ResourcePatternType, a.ResourceName})
	}
	return acls, responseError(result.ErrorCode, result.ErrorMessage)
}
