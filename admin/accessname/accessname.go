// Package accessname rejects the names in a new ACL or quota that would not match what they seem to. Brokers accept
// such names, as Kafka's do, so the commands and the console check them first. A deletion takes any name.
//
// This package is implementation, and can change in any release.
package accessname

import (
	"errors"
	"fmt"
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
	return nil
}

// CheckResource rejects a * that would not act as a wildcard, and a name or prefix that no topic can have.
func CheckResource(pattern meta.ACLPattern) error {
	name := pattern.Name
	switch {
	case name == wildcard && pattern.Prefixed:
		return errors.New("the prefix * is not a wildcard; to match every name, use * without the prefix option")
	case name == wildcard || name == "" || pattern.Resource != meta.ACLTopic:
		return nil
	case strings.Contains(name, wildcard):
		return fmt.Errorf("no topic can match %.80q; use * alone for all topics, or the prefix option and a name without *", name)
	case strings.Contains(name, ","):
		return fmt.Errorf("no topic can match %.80q; create an ACL for each topic", name)
	case pattern.Prefixed && (name == "." || name == ".."): // a topic can start with these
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
	return nil
}
