package security

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// mappingRule is one of ssl.principal.mapping.rules.
type mappingRule struct {
	pattern             *regexp.Regexp // nil for DEFAULT
	replacement, casing string
}

var (
	ruleSyntax     = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)
	groupReference = regexp.MustCompile(`\$(\d+)`)
	escaped        = regexp.MustCompile(`\\(.)`)
)

func parseRules(text string) (rules []mappingRule, err error) {
	for text != "" {
		m := ruleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("%s: %q is not DEFAULT or RULE:pattern/replacement/[LU]", mappingRules, text)
		}
		rule := mappingRule{replacement: escaped.ReplaceAllString(groupReference.ReplaceAllString(m[3], "$${$1}"), "$1"), casing: m[4]}
		if m[1] == "" {
			if rule.pattern, err = regexp.Compile("^(?:" + m[2] + ")$"); err != nil {
				return nil, fmt.Errorf("%s: %w", mappingRules, err)
			}
		}
		rules, text = append(rules, rule), text[len(m[0]):]
	}
	return rules, nil
}

func (r *mappingRule) isDefault() bool { return r != nil && r.pattern == nil }

func (r *mappingRule) matches(name string) bool { return r.isDefault() || r.pattern.MatchString(name) }

// apply returns "" for a nil rule. REQUIRES: the rule matches.
func (r *mappingRule) apply(name string) string {
	switch {
	case r == nil:
		return ""
	case r.isDefault():
		return name
	}
	name = r.pattern.ReplaceAllString(name, r.replacement)
	switch r.casing {
	case "L":
		return strings.ToLower(name)
	case "U":
		return strings.ToUpper(name)
	}
	return name
}

// misreads reports whether the rule takes an unescaped "=" in a value for the start of an attribute, as
// .*CN=(.*) does in CN=xCN=admin. java is a subject that it matches.
func (r *mappingRule) misreads(java string) bool {
	plain := func(name string) string { return strings.ReplaceAll(r.apply(name), `\`, "") }
	unescaped := plain(strings.ReplaceAll(java, `\=`, "="))
	return unescaped != plain(java) && !strings.Contains(unescaped, "=")
}

// firstRule returns nil if no rule matches.
func firstRule(rules []mappingRule, name string) *mappingRule {
	for i := range rules {
		if rules[i].matches(name) {
			return &rules[i]
		}
	}
	return nil
}

// identityOf maps each spelling of a subject, and returns nil if the rules give it no name.
//
// A rule that matches only one spelling was written for this certificate. The other spelling may then reach a
// rule for other certificates and get one of their names, so that name counts for Deny ACLs only. DEFAULT gives
// a certificate its own subject, which is always safe. The name that a RULE gives an ambiguous legacy spelling
// counts for Deny ACLs only, too.
func identityOf(rules []mappingRule, s subject) *identity {
	javaRule, legacyRule := firstRule(rules, s.java), firstRule(rules, s.legacy)
	name, other := javaRule.apply(s.java), legacyRule.apply(s.legacy)
	otherGrants := legacyRule.isDefault() || legacyRule != nil && legacyRule == javaRule && !s.ambiguous && !legacyRule.misreads(s.java)
	if legacyRule != nil && !legacyRule.matches(s.java) {
		switch {
		case !s.ambiguous:
			name, other, otherGrants = other, name, javaRule.isDefault()
		case !javaRule.isDefault() || other == "": // the value must not be a way around the legacy rule either
			return nil
		}
	}
	if name == "" {
		return nil
	}
	id := &identity{principal: userPrefix + name}
	if otherGrants && other != name && other != "" {
		id.alias = userPrefix + other
	}
	for _, denied := range []string{other, firstRule(rules, s.java17).apply(s.java17)} {
		if principal := userPrefix + denied; denied != "" && !id.is(principal) && !slices.Contains(id.deniedAs, principal) {
			id.deniedAs = append(id.deniedAs, principal)
		}
	}
	return id
}
