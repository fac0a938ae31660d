package security

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Stored ACLs and mapping rules may name a certificate in the legacy spelling, so it must never change. It is not left to
// package pkix, whose output differs between Go releases.

// legacyKeywords are the attribute types that are written as text. DC and UID are too, if they are alone in their set.
var legacyKeywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.17": "POSTALCODE",
}

// attributeStart ignores case, as mapping rules often do.
var attributeStart = regexp.MustCompile(`(?i)(CN|C|L|ST|STREET|O|OU|DC|UID|SERIALNUMBER|POSTALCODE|EMAILADDRESS|\d\.\d+)=`)

// legacyName returns the legacy spelling, and whether a value in it looks like an attribute.
func legacyName(raw []byte) (text string, ambiguous bool) {
	var name pkix.RDNSequence
	if _, err := asn1.Unmarshal(raw, &name); err != nil {
		return "", false
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		var attributes []string
		for _, attribute := range set {
			ambiguous = ambiguous || attributeStart.MatchString(fmt.Sprint(attribute.Value))
			attributes = append(attributes, legacyAttribute(attribute, len(set) == 1))
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ","), ambiguous
}

func legacyAttribute(attribute pkix.AttributeTypeAndValue, alone bool) string {
	number := attribute.Type.String()
	keyword := legacyKeywords[number]
	if alone && (number == domainComponent || number == userID) {
		keyword = keywords[number]
	}
	if text, isText := attribute.Value.(string); isText && keyword != "" {
		return keyword + "=" + escapeLegacyValue(text)
	}
	// Text is encoded anew, as a PrintableString if possible and else as UTF-8. A value of an unknown type stays empty.
	encoded, _ := asn1.Marshal(attribute.Value)
	return fmt.Sprintf("%s=#%x", number, encoded)
}

func escapeLegacyValue(value string) string {
	var text strings.Builder
	for i, c := range value {
		first, last := i == 0, i == len(value)-1
		if strings.ContainsRune(`,+<>;"\`, c) || c == '#' && first || c == ' ' && (first || last) {
			text.WriteByte('\\')
		}
		text.WriteRune(c)
	}
	return text.String()
}
