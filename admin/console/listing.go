package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"ringlog/admin/endpoint"
)

// listing says which part of a list a response holds.
type listing struct {
	Total int    `json:"total"`
	Page  int    `json:"page"`
	Pages int    `json:"pages"`
	Sort  string `json:"sort,omitempty"`
	// First and Last number the rows of the page from 1.
	First int `json:"-"`
	Last  int `json:"-"`
}

// orders are the comparisons by which a list can be sorted, by name.
type orders[T any] map[string]func(a, b T) int

func by[T any, K cmp.Ordered](key func(T) K) func(a, b T) int {
	return func(a, b T) int { return cmp.Compare(key(a), key(b)) }
}

// paginate sorts rows in place by the parameter sort, where "-" reverses, and returns the page that page and limit select.
func paginate[T any](r *request, rows []T, fallback string, choices orders[T]) ([]T, listing, error) {
	l := listing{Total: len(rows), Sort: cmp.Or(r.text("sort"), fallback)}
	key, descending := strings.CutPrefix(l.Sort, "-")
	if compare := choices[key]; compare != nil {
		slices.SortStableFunc(rows, func(a, b T) int {
			if descending {
				return compare(b, a)
			}
			return compare(a, b)
		})
	} else if l.Sort != "" {
		return nil, l, invalid("sort must be one of %q", slices.Sorted(maps.Keys(choices)))
	}
	limit, badLimit := r.integer("limit", endpoint.EntriesDefault, 1, endpoint.EntriesMax)
	number, badNumber := r.integer("page", 1, 1, math.MaxInt32)
	if err := cmp.Or(badLimit, badNumber); err != nil {
		return nil, l, err
	}
	l.Page, l.Pages = int(number), (max(len(rows), 1)-1)/int(limit)+1
	from := int(min((number-1)*limit, int64(len(rows))))
	l.First, l.Last = from+1, min(from+int(limit), len(rows))
	return append([]T{}, rows[from:l.Last]...), l, nil
}

// matcher returns whether any of some texts contains the parameter q, ignoring case.
func (r *request) matcher() func(texts ...string) bool {
	wanted := strings.ToLower(r.text("q"))
	return func(texts ...string) bool {
		return wanted == "" || slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), wanted) })
	}
}

// PastFirstPage reports whether the parameter page leaves out the start of a list.
func (s *screen) PastFirstPage() bool {
	number, _ := s.Request.integer("page", 1, 1, math.MaxInt32) // paginate reports the error
	return number > 1
}

// Narrowed reports whether a list may be empty only because of its page, its filter q or one of some other parameters.
func (s *screen) Narrowed(parameters ...string) bool {
	return s.PastFirstPage() || slices.ContainsFunc(append(parameters, "q"), func(name string) bool { return s.Request.text(name) != "" })
}

// orElse returns the value of an optional figure.
func orElse[T any](value *T, fallback T) T {
	if value == nil {
		return fallback
	}
	return *value
}
