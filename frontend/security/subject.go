package security

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// subject is the name of a certificate in each spelling that settings and ACLs may use. All are empty if it is malformed.
type subject struct {
	// java is what X500Principal.getName returns, and so Kafka's spelling.
	java string
	// java17 differs for BMPString and T61String values, which Java 17 reads as UTF-8. It can be the name of
	// another certificate, so it grants nothing.
	java17 string
	// legacy is the spelling of release 50a6603.
	legacy string
	// ambiguous says that a value looks like an attribute in the legacy spelling, which does not escape "=".
	ambiguous bool
}

func subjectOf(certificate *x509.Certificate) subject {
	var name []attributeSET
	if _, err := asn1.Unmarshal(certificate.RawSubject, &name); err != nil {
		return subject{}
	}
	legacy, ambiguous := legacyName(certificate.RawSubject)
	return subject{javaName(name, charsets), javaName(name, java17Charsets), legacy, ambiguous}
}

// attributeSET is a relative distinguished name. encoding/asn1 takes the tag from the name of the type.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

const (
	domainComponent = "0.9.2342.19200300.100.1.25"
	userID          = "0.9.2342.19200300.100.1.1"
)

// keywords are the attribute types that RFC 2253 names. Others are written as a number and a hexadecimal value.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	domainComponent: "DC", userID: "UID",
}

// The ASN.1 types that Java writes as text, by their first byte.
var (
	charsets = map[byte]encoding.Encoding{
		asn1.TagUTF8String: unicode.UTF8, asn1.TagPrintableString: unicode.UTF8, asn1.TagIA5String: unicode.UTF8,
		asn1.TagT61String: charmap.ISO8859_1, asn1.TagBMPString: unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
	}
	java17Charsets = map[byte]encoding.Encoding{
		asn1.TagUTF8String: unicode.UTF8, asn1.TagPrintableString: unicode.UTF8, asn1.TagIA5String: unicode.UTF8,
		asn1.TagT61String: unicode.UTF8, asn1.TagBMPString: unicode.UTF8,
	}
)

func javaName(name []attributeSET, charsets map[byte]encoding.Encoding) string {
	var parts []string
	for _, set := range slices.Backward(name) {
		var attributes []string
		for _, a := range set {
			keyword, named := keywords[a.Type.String()]
			if !named {
				keyword = a.Type.String()
			}
			value := "#" + hex.EncodeToString(a.Value.FullBytes)
			if charset := charsets[a.Value.FullBytes[0]]; named && charset != nil {
				text, _ := charset.NewDecoder().Bytes(a.Value.Bytes) // replaces invalid input
				value = escapeValue(string(text))
			}
			attributes = append(attributes, keyword+"="+value)
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ",")
}

func escapeValue(value string) string {
	const blanks = " \r"
	start, end := len(value)-len(strings.TrimLeft(value, blanks)), len(strings.TrimRight(value, blanks))
	var text strings.Builder
	for i, c := range value {
		switch {
		case c == 0:
			text.WriteString(`\00`)
		case i < start || i >= end || strings.ContainsRune(`,=+<>#;"\`, c):
			text.WriteString(`\` + string(c))
		default:
			text.WriteRune(c)
		}
	}
	return text.String()
}
