package security

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"ringlog/internal/auth/jaas"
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
	if _, err = jaas.Parse(expanded); err == nil && leavesOption(value, expand) {
		err = errors.New("a value would be cut short")
	}
	if err != nil {
		return !hasUser(jaas.Options(value), isPlaceholder),
			fmt.Errorf("the entry is malformed with the values of its providers, in which quotes need a backslash: %w", err)
	}
	return false, nil
}

// leavesOption reports whether the text for a placeholder in an option's value does not stay within that value.
// Placeholders elsewhere are meant to supply syntax.
func leavesOption(template string, expand func(string) string) bool {
	const mark = "\ue000"
	for _, at := range placeholder.FindAllStringIndex(template, -1) {
		before, text, after := expand(template[:at[0]]), expand(template[at[0]:at[1]]), expand(template[at[1]:])
		options := func(middle string) map[string]string {
			entry, _ := jaas.Parse(before + middle + after)
			return entry.Options
		}
		for name, value := range options(";" + mark) { // parses only inside quotes
			if strings.Contains(value, mark) && strings.Count(options(mark + text + mark)[name], mark) < 2 {
				return true
			}
		}
		word := strings.TrimSpace(text)
		for name, value := range options(`"` + mark + `"`) {
			if value == mark && strings.IndexAny(word, `"'`) != 0 && options(text)[name] != word {
				return true
			}
		}
	}
	return false
}
