// Package hostport parses the network addresses that users type in flags, variables and files.
package hostport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"ringlog/internal/base/textfile"
)

// Default ports. With NoDefault an address must have its own.
const NoDefault, KafkaPort = 0, 9092

const hostBytesMax = 253

// The errors do not repeat the address, which may hold a password.
var (
	ErrCredentials = errors.New("an address takes no user or password")

	errSyntax = errors.New("expected host:port")
)

// Address is [SCHEME://]host:port. Scheme is in upper case, and may be the name of a listener.
type Address struct {
	Scheme, Host string
	Port         uint16
}

// String returns host:port.
func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// Same reports whether both are spellings of one host and port. It does not consult DNS.
func (a Address) Same(b Address) bool {
	return a.Port == b.Port && CanonicalHost(a.Host) == CanonicalHost(b.Host)
}

// CanonicalHost returns one spelling for localhost, for each IP address, and for names that differ in case.
func CanonicalHost(host string) string {
	if strings.EqualFold(host, "localhost") {
		return "127.0.0.1"
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(host)
}

// Parse reads one address. It ignores quotes and spaces around it and a final slash. The host may be empty.
func Parse(text string, defaultPort uint16) (a Address, err error) {
	text = textfile.Unquote(text)
	switch {
	case strings.Contains(text, "@"):
		return a, ErrCredentials
	case strings.Contains(text, ","):
		return a, errors.New("expected a single address")
	case strings.ContainsAny(text, textfile.Quotes):
		return a, fmt.Errorf("%w; remove the quotes", errSyntax)
	case strings.ContainsAny(text, "#;=?\\") || strings.ContainsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }):
		return a, fmt.Errorf("%w, without spaces or a comment", errSyntax)
	}
	if scheme, rest, found := strings.Cut(text, "://"); found {
		a.Scheme, text = strings.ToUpper(scheme), rest
	}
	text = fromKafkaForm(strings.TrimSuffix(text, "/"), defaultPort != NoDefault)
	if defaultPort != NoDefault && text != "" && (isIP(strings.Trim(text, "[]")) || !strings.Contains(text, ":")) {
		text = Address{Host: strings.Trim(text, "[]"), Port: defaultPort}.String()
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil || len(host) > hostBytesMax || strings.Contains(text, "/") {
		return Address{}, errSyntax
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return Address{}, fmt.Errorf("%w with a port up to 65535", errSyntax)
	}
	a.Host, a.Port = host, uint16(number)
	return a, nil
}

// Split divides a list at commas, semicolons and the spaces between addresses with ports. The list may be quoted or
// in brackets, and so may its items be quoted.
func Split(text string) (items []string) {
	text = textfile.Unquote(text)
	if inner, ok := strings.CutPrefix(text, "["); ok && strings.HasSuffix(inner, "]") {
		first, _, _ := strings.Cut(inner, "]")
		if _, notIP := netip.ParseAddr(first); notIP != nil {
			text = inner[:len(inner)-1]
		}
	}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ';' }) {
		words := strings.Fields(textfile.Unquote(item))
		if slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(word, ":") }) {
			words = []string{item}
		}
		for _, word := range words {
			items = append(items, textfile.Unquote(word))
		}
	}
	return items
}

// ParseList applies Parse to the items of Split.
func ParseList(text string, defaultPort uint16) (list []Address, err error) {
	if strings.Contains(text, "@") { // the password may contain a separator
		return nil, ErrCredentials
	}
	for i, item := range Split(text) {
		a, err := Parse(item, defaultPort)
		if err != nil {
			return nil, fmt.Errorf("address %d: %w", i+1, err)
		}
		list = append(list, a)
	}
	return list, nil
}

// Strings returns host:port of each address.
func Strings(list []Address) (texts []string) {
	for _, a := range list {
		texts = append(texts, a.String())
	}
	return texts
}

// URL completes an HTTP address, which may lack its scheme, so that a path can be appended.
func URL(text string) string {
	if text = strings.TrimSuffix(textfile.Unquote(text), "/"); strings.Contains(text, "://") {
		return text
	}
	return "http://" + text
}
