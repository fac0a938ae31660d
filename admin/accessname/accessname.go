// Package accessname rejects the names in a new ACL, quota or user that would not match what they seem to. Brokers accept
// such names, as Kafka's do, so the commands and the console check them first. A deletion takes any name.
//
// This package is implementation, and can change in any release.
package accessname

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ringlog/meta"
)

const wildcard = "*"

// cutKind returns the rest of a text that starts with a kind of principal and a colon, in any case and spacing.
func cutKind(text, kind string) (name string, found bool) {
	before, name, found := strings.Cut(text, ":")
	return strings.TrimSpace(name), found && strings.EqualFold(strings.TrimSpace(before), kind)
}

// CheckPrincipal takes a principal as it was typed, with or without "User:". Any other prefix would become part of the
// user's name.
func CheckPrincipal(text string) error {
	if name, found := cutKind(text, "User"); found && text != "User:"+name {
		return fmt.Errorf("the principal %.80q would not match that user; write %.80q", text, "User:"+name)
	}
	if _, found := cutKind(text, "Group"); found {
		return fmt.Errorf("the principal %.80q would not match a group of users; name each user", text)
	}
	name := strings.TrimPrefix(text, "User:")
	if name == wildcard {
		return nil
	}
	return checkUserPattern(name)
}

// certificateWildcard is the * of a certificate's name, such as CN=*.example.com, which is a part of the user's name.
var certificateWildcard = regexp.MustCompile(`(^|=)\*\.`)

func checkUserPattern(name string) error {
	if strings.Contains(certificateWildcard.ReplaceAllString(name, ""), wildcard) {
		return fmt.Errorf("the * in the user name %.80q is not a wildcard; name each user", name)
	}
	return nil
}

// CheckUser takes the name of a user that does not exist yet.
func CheckUser(name string) error {
	if user, found := cutKind(name, "User"); found {
		return fmt.Errorf("the user %.80q would have the principal %.80q; write %.80q", name, "User:"+name, user)
	}
	if Users.IsList(name) {
		return fmt.Errorf("%.80q would be the name of one user, not a list; name each user separately", name)
	}
	return checkUserPattern(name)
}

// CheckACLs takes the ACLs of one command or form, which has every combination of its resources and operations.
func CheckACLs(acls []meta.ACL) error {
	usedResources, usedOperations := map[meta.ACLResource]bool{}, map[meta.Operation]bool{}
	for _, acl := range acls {
		if err := checkResource(acl); err != nil {
			return err
		}
		for _, name := range []string{acl.Principal, acl.Name} {
			if acl.Deny && name != strings.TrimSpace(name) { // as from a file with CRLF
				return fmt.Errorf("%.80q starts or ends with white space, so it would not match that name", name)
			}
		}
		if acl.Operation == meta.OpAll || slices.Contains(operations[acl.Resource], acl.Operation) {
			usedResources[acl.Resource], usedOperations[acl.Operation] = true, true
		}
	}
	for _, acl := range acls {
		if acl.Check() == nil && (!usedResources[acl.Resource] || !usedOperations[acl.Operation]) { // the broker explains an invalid one
			return fmt.Errorf("no request needs %v on a resource of type %v; its operations are %v", acl.Operation, acl.Resource, operations[acl.Resource])
		}
	}
	return nil
}

// operations are those that brokers check on each type of resource. kafka-acls.sh rejects the others too.
var operations = map[meta.ACLResource][]meta.Operation{
	meta.ACLTopic:           {meta.OpRead, meta.OpWrite, meta.OpCreate, meta.OpDelete, meta.OpAlter, meta.OpDescribe, meta.OpDescribeConfigs, meta.OpAlterConfigs},
	meta.ACLGroup:           {meta.OpRead, meta.OpDelete, meta.OpDescribe, meta.OpDescribeConfigs, meta.OpAlterConfigs},
	meta.ACLCluster:         {meta.OpCreate, meta.OpAlter, meta.OpDescribe, meta.OpClusterAction, meta.OpDescribeConfigs, meta.OpAlterConfigs, meta.OpIdempotentWrite},
	meta.ACLTransactionalID: {meta.OpWrite, meta.OpDescribe},
	meta.ACLDelegationToken: {meta.OpDescribe},
	meta.ACLUser:            {meta.OpCreateTokens, meta.OpDescribeTokens},
}

// checkResource rejects a * that would not act as a wildcard, and a name or prefix that no topic can have.
func checkResource(acl meta.ACL) error {
	name := acl.Name
	switch {
	case name == wildcard && acl.Prefixed:
		return errors.New("the prefix * is not a wildcard; to match every name, use * without the prefix option")
	case name == wildcard || name == "":
		return nil
	case acl.Resource == meta.ACLUser:
		return CheckPrincipal(name)
	case strings.Contains(name, wildcard):
		return fmt.Errorf("the * in %.80q is not a wildcard; use * alone for all names, or the prefix option and a name without *", name)
	case acl.Resource != meta.ACLTopic:
		return nil
	case strings.Contains(name, ","):
		return fmt.Errorf("no topic can match %.80q; create an ACL for each topic", name)
	case acl.Prefixed && (name == "." || name == ".."): // a topic can start with these
		return nil
	}
	if err := meta.CheckTopicName(name); err != nil {
		return fmt.Errorf("no topic can match %.80q; a name has up to %d ASCII letters, digits, '.', '_' and '-'", name, meta.TopicNameBytesMax)
	}
	return nil
}

// CheckQuota takes one part of a quota's entity, whose kind is user, client-id or ip.
func CheckQuota(kind, name string) error {
	if name == wildcard || name == "<default>" {
		return fmt.Errorf("a quota for the %s %q would match only that name; to limit each %[1]s, set the default (--default %[1]s)", kind, name)
	}
	if user, found := cutKind(name, "User"); found && kind == "user" {
		if err := CheckQuota(kind, user); err != nil {
			return err
		}
		return fmt.Errorf("a quota for %.80q would not match that user; write %.80q", name, user)
	}
	if kind == "user" {
		return checkUserPattern(name)
	}
	if strings.Contains(name, wildcard) {
		return fmt.Errorf("a quota for the %s %.80q would match only that exact name: * is not a wildcard", kind, name)
	}
	return nil
}
