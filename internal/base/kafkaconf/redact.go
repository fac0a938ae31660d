package kafkaconf

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// redactedBytesMin keeps a value such as 1 from replacing line numbers and limits in a message.
const redactedBytesMin = 4

type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.cause }

// Redact returns err with each value that Expand has resolved replaced by its placeholder, because
// the value may be a secret. p may be nil.
func (p *Providers) Redact(err error) error {
	if p == nil || err == nil {
		return err
	}
	placeholders := map[string]string{} // by the lower case of a value or a part of it
	var patterns []string
	for _, r := range p.resolved {
		parts := strings.FieldsFunc(r.Value, func(c rune) bool { return c == ',' || c == ';' || c == '\n' }) // messages quote list items
		for _, part := range append(parts, r.Value) {
			quoted := strconv.Quote(strings.TrimSpace(part))
			for _, form := range []string{strings.TrimSpace(part), quoted[1 : len(quoted)-1]} {
				if len(form) >= redactedBytesMin {
					placeholders[strings.ToLower(form)] = r.Name
					patterns = append(patterns, regexp.QuoteMeta(form))
				}
			}
		}
	}
	if len(patterns) == 0 {
		return err
	}
	slices.Sort(patterns)
	values, compileErr := regexp.Compile("(?i)" + strings.Join(slices.Compact(patterns), "|"))
	if compileErr != nil {
		return &redactedError{"the configuration is invalid; the reason is withheld because it may quote a secret", err}
	}
	values.Longest()
	return &redactedError{values.ReplaceAllStringFunc(err.Error(), func(value string) string { return placeholders[strings.ToLower(value)] }), err}
}
