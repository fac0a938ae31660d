package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

var (
	ruleSyntax = regexp.MustCompile(`^RULE:\[(\d{1,9}):([^\]]*)\](\([^)]*\))?(s/([^/]*)/([^/]*)/(g?))?/?([LU]?)$`)
	parameter  = regexp.MustCompile(`\$\d*`)
	// classOperation finds unions and intersections of character classes, which Go would read as literal text.
	classOperation  = regexp.MustCompile(`^(?:\\.|[^\\])*\[(?:\\.|[^\]\\])*(?:\[|&&)`)
	replacementPart = regexp.MustCompile(`\\.?|\$(?:\d+|\{\w+\})?`)

	errNoUser = errors.New("the principal-to-local rules give the principal no user name")
)

// Rules map a principal to a user name, like Kafka's sasl.kerberos.principal.to.local.rules.
type Rules []rule

type rule struct {
	isDefault      bool
	components     int
	format, casing string
	filter         *regexp.Regexp // nil matches everything
	substitution   *substitution  // may be nil
}

// ParseRules reads a list of rules. As in Kafka, every comma ends a rule.
func ParseRules(list string) (rules Rules, err error) {
	for text := range strings.SplitSeq(list, ",") {
		r, err := parseRule(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func parseRule(text string) (r rule, err error) {
	if text == "DEFAULT" {
		return rule{isDefault: true}, nil
	}
	m := ruleSyntax.FindStringSubmatch(text)
	if m == nil {
		return r, errors.New("expected DEFAULT or RULE:[n:format](pattern)s/pattern/replacement/[g][/L|/U]")
	}
	r.components, _ = strconv.Atoi(m[1])
	r.format, r.casing = m[2], m[8]
	for _, reference := range parameter.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(reference[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("%s is not between $0 and $%d", reference, r.components)
		}
	}
	if classOperation.MatchString(m[3]) || classOperation.MatchString(m[5]) {
		return r, errors.New("nested character classes and && are not supported")
	}
	if m[3] != "" {
		r.filter, err = regexp.Compile("^" + m[3] + "$")
	}
	if m[4] != "" && err == nil {
		r.substitution, err = newSubstitution(m[5], m[6], m[7] != "")
	}
	return r, err
}

// isSimple rejects names that could be taken for another principal.
func isSimple(name string) bool {
	return name != "" && utf8.ValidString(name) && !strings.ContainsAny(name, "/@") && !strings.ContainsFunc(name, unicode.IsControl)
}

// user applies the first rule that matches.
func (rules Rules) user(p principal, defaultRealm string) (string, error) {
	parts := append([]string{p.realm}, p.components...)
	if len(parts) < 2 || len(parts) > 3 || slices.ContainsFunc(parts, func(part string) bool { return !isSimple(part) }) {
		return "", errNoUser
	}
	if slices.Equal(p.components, []string{"WELLKNOWN", "ANONYMOUS"}) { // RFC 8062: the ticket identifies nobody
		return "", errNoUser
	}
	for _, r := range rules {
		if name, matches := r.apply(parts, defaultRealm); matches && isSimple(name) {
			return name, nil
		} else if matches {
			break
		}
	}
	return "", errNoUser
}

// apply takes the realm followed by the components.
func (r rule) apply(parts []string, defaultRealm string) (name string, matches bool) {
	if r.isDefault {
		return parts[1], parts[0] == defaultRealm
	}
	if len(parts)-1 != r.components {
		return "", false
	}
	name = parameter.ReplaceAllStringFunc(r.format, func(reference string) string {
		n, _ := strconv.Atoi(reference[1:])
		return parts[n]
	})
	if r.filter != nil && !r.filter.MatchString(name) {
		return "", false
	}
	if r.substitution != nil {
		name = r.substitution.apply(name)
	}
	switch r.casing { // strings.ToLower would turn "admİn" into "admin", which Java does not
	case "L":
		name = cases.Lower(language.English).String(name)
	case "U":
		name = cases.Upper(language.English).String(name)
	}
	return name, true
}

// substitution replaces as Java does, where an empty match may directly follow another match.
type substitution struct {
	// Group 1 is the match. later first skips one character, which gives ^ and \b their context.
	first, later *regexp.Regexp
	template     string
	global       bool
}

func newSubstitution(pattern, replacement string, global bool) (*substitution, error) {
	plain, plainErr := regexp.Compile(pattern)
	first, firstErr := regexp.Compile("(" + pattern + ")")
	later, err := regexp.Compile("(?s:.)(" + pattern + ")")
	if err = cmp.Or(plainErr, firstErr, err); err != nil {
		return nil, err
	}
	template := replacementPart.ReplaceAllStringFunc(replacement, func(part string) string {
		if part[0] == '\\' && len(part) > 1 {
			return strings.ReplaceAll(part[1:], "$", "$$")
		}
		if plain.SubexpIndex(strings.Trim(part, "${}")) > 0 {
			return part
		}
		for end := len(part); end > 1; end-- { // the longest number that names a group
			if n, invalid := strconv.Atoi(part[1:end]); invalid == nil && n <= plain.NumSubexp() {
				return fmt.Sprintf("${%d}%s", n+1, part[end:])
			}
		}
		err = fmt.Errorf("%s in the replacement names no group", part)
		return ""
	})
	return &substitution{first, later, template, global}, err
}

func (s *substitution) apply(name string) string {
	var result []byte
	copied := 0
	for pattern, from := s.first, 0; ; pattern = s.later {
		m := pattern.FindStringSubmatchIndex(name[from:])
		if m == nil {
			break
		}
		start, end := from+m[2], from+m[3]
		result = pattern.ExpandString(append(result, name[copied:start]...), s.template, name[from:], m)
		_, last := utf8.DecodeLastRuneInString(name[start:end])
		if copied, from = end, end-last; !s.global {
			break
		}
	}
	return string(result) + name[copied:]
}
