package security

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"ringlog/internal/security/jaas"
)

// placeholder matches ${provider:...} and ${NAME}. Anybody who has seen the template knows such a password.
var placeholder = regexp.MustCompile(`\$\{([^}]*:[^}]*|[\w.-]+)\}`)

// isPlaceholder reports whether a password starts like a placeholder, which is an error in sasl.jaas.config.
func isPlaceholder(password string) bool { return strings.HasPrefix(password, "${") }

// hasUser reports whether the password of a user_NAME option matches.
func hasUser(options map[string]string, matches func(password string) bool) bool {
	for option, password := range options {
		if strings.HasPrefix(option, "user_") && matches(password) {
			return true
		}
	}
	return false
}

// PlaceholderPasswords returns, by name of the setting, the consequence of a placeholder in a password.
func (s Settings) PlaceholderPasswords() map[string]string {
	consequences := map[string]string{}
	for name, value := range s {
		switch {
		case name == bootstrapUser && placeholder.MatchString(value):
			consequences[name] = "no user is created"
		case strings.HasSuffix(name, jaasConfig) && hasUser(jaas.Options(value), placeholder.MatchString):
			consequences[name] = "its user cannot log in"
		}
	}
	return consequences
}

// CheckExpandedLogin returns an error if config providers turn a value of sasl.jaas.config into one that
// Kafka rejects, or in which a password ends early at a quote. tolerated says that
// release 50a6603, which had no providers, started with the value.
func CheckExpandedLogin(name, value, expanded string, expand func(string) string) (tolerated bool, err error) {
	if d, _ := Find(name); d.Name != jaasConfig || expanded == value || strings.TrimSpace(expanded) == "" {
		return false, nil
	}
	if _, err = jaas.Parse(expanded); err == nil && leavesQuotes(value, expand) {
		err = errors.New("a value ends the quotes around its placeholder")
	}
	if err != nil {
		return !hasUser(jaas.Options(value), isPlaceholder),
			fmt.Errorf("the entry is malformed with the values of its providers, in which quotes need a backslash: %w", err)
	}
	return false, nil
}

// leavesQuotes puts a mark on each side of the placeholders, and reports whether an option loses one by their expansion.
func leavesQuotes(template string, expand func(string) string) bool {
	const mark = "\ue000"
	marked := placeholder.ReplaceAllString(template, mark+"${0}"+mark)
	before, err := jaas.Parse(marked)
	if err != nil { // a placeholder outside quotes is meant to supply syntax
		return false
	}
	after, _ := jaas.Parse(expand(marked))
	for name, value := range before.Options {
		if strings.Count(after.Options[expand(name)], mark) < strings.Count(value, mark) {
			return true
		}
	}
	return false
}
