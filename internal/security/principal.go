package security

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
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

// mapSubject returns "" if no rule matches.
func mapSubject(rules []mappingRule, subject string) string {
	for _, rule := range rules {
		if rule.pattern == nil {
			return subject
		}
		if !rule.pattern.MatchString(subject) {
			continue
		}
		name := rule.pattern.ReplaceAllString(subject, rule.replacement)
		switch rule.casing {
		case "L":
			return strings.ToLower(name)
		case "U":
			return strings.ToUpper(name)
		}
		return name
	}
	return ""
}

// subjectOf returns the RFC 2253 name. Unlike pkix.Name it keeps the certificate's attribute order, as Java does.
func subjectOf(certificate *x509.Certificate) string {
	var name pkix.RDNSequence
	if _, err := asn1.Unmarshal(certificate.RawSubject, &name); err != nil {
		return ""
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		part := pkix.RDNSequence{set}.String()
		if len(set) == 1 && javaAttributes[set[0].Type.String()] != "" {
			escapedValue := strings.TrimPrefix(pkix.Name{CommonName: fmt.Sprint(set[0].Value)}.String(), "CN=")
			part = javaAttributes[set[0].Type.String()] + "=" + escapedValue
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ",")
}

// javaAttributes are printed by name in Java and by number in Go.
var javaAttributes = map[string]string{"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID"}
