// Package params checks the parameters of an HTTP request against those that its route takes. The admin port, the
// console and the HTTP frontend all use it, so that none of them ignores a parameter that it does not understand.
package params

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Kind says which values a parameter may have. The route checks the rest.
type Kind uint8

// The kinds.
const (
	// Text is one value.
	Text Kind = iota
	// Switch is one value: true or false. An empty one, as from an unset variable in a script, is neither.
	Switch
	// List may be repeated.
	List
)

// Set has the parameters that a route takes. A nil Set takes none. Methods return a new Set.
type Set map[string]Kind

// Texts returns a Set of parameters with one value each.
func Texts(names ...string) Set { return Set{}.Texts(names...) }

// Texts adds parameters of kind Text.
func (s Set) Texts(names ...string) Set { return s.add(Text, names) }

// Switches adds parameters of kind Switch.
func (s Set) Switches(names ...string) Set { return s.add(Switch, names) }

// Lists adds parameters of kind List.
func (s Set) Lists(names ...string) Set { return s.add(List, names) }

func (s Set) add(kind Kind, names []string) Set {
	union := s.With()
	for _, name := range names {
		union[name] = kind
	}
	return union
}

// With adds the parameters of other sets.
func (s Set) With(others ...Set) Set {
	union := Set{}
	maps.Copy(union, s)
	for _, other := range others {
		maps.Copy(union, other)
	}
	return union
}

// Has reports whether the route takes a parameter.
func (s Set) Has(name string) bool {
	_, found := s[name]
	return found
}

// CheckBody rejects a GET with a body, as from curl -X GET -d, whose parameters nothing would read.
func CheckBody(r *http.Request) error {
	if r.Method == http.MethodGet && r.ContentLength > 0 {
		return errors.New("a GET takes its parameters in the address, not in a body; with curl, use --get")
	}
	return nil
}

// Parse decodes and checks the query of a request. URL.Query would drop the pairs that are malformed.
func (s Set) Parse(r *http.Request) (url.Values, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("malformed query: %.200v", err)
	}
	return values, cmp.Or(CheckBody(r), s.Check(values))
}

// Check rejects a parameter that is unknown or repeated, and a switch that is neither true nor false.
func (s Set) Check(values url.Values) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		kind, known := s[name]
		switch {
		case !known && isAddedOnTheWay(name):
		case !known:
			return fmt.Errorf("unknown parameter %.64q; this request takes %s", name, s)
		case kind != List && len(values[name]) > 1:
			return fmt.Errorf("parameter %s is repeated", name)
		case kind == Switch && !slices.Contains([]string{"true", "false"}, values.Get(name)):
			return fmt.Errorf("%s must be true or false, not %.40q", name, values.Get(name))
		}
	}
	return nil
}

// isAddedOnTheWay reports whether a parameter is a link tracker's or a cache buster, and so is not meant for the route.
func isAddedOnTheWay(name string) bool {
	return strings.HasPrefix(name, "utm_") ||
		slices.Contains([]string{"_", "_ga", "_gl", "_hsenc", "_hsmi", "fbclid", "gclid", "mc_cid", "mc_eid", "mkt_tok", "msclkid"}, name)
}

// Select returns the values whose parameters are in the set.
func (s Set) Select(values url.Values) url.Values {
	selected := url.Values{}
	for name, list := range values {
		if s.Has(name) {
			selected[name] = list
		}
	}
	return selected
}

// String lists the names.
func (s Set) String() string {
	if len(s) == 0 {
		return "no parameters"
	}
	return strings.Join(slices.Sorted(maps.Keys(s)), ", ")
}
