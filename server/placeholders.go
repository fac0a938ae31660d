package server

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"

	"ringlog/frontend/security"
	"ringlog/internal/base/kafkaconf"
)

var (
	// plainPlaceholder lacks the alias of a config provider.
	plainPlaceholder = regexp.MustCompile(`\$\{[^}:]*\}`)
	// foreignPlaceholder is one of a shell, Kubernetes or a template engine.
	foreignPlaceholder = regexp.MustCompile(`\$\([A-Za-z_]\w*\)|\{\{.*\}\}|(^|[/:,@-])\$[A-Z_][A-Z0-9_]+\b`)
	// trailingComment matches "#", "!" or "//" after a space and outside double quotes.
	trailingComment = regexp.MustCompile(`^(?:[^"]|"(?:\\.|[^"\\])*")*\s(?:#|!\s|//\s)`)
)

// setExpanded resolves the placeholders in a value, sets it, and notes any that remain.
func (c *Config) setExpanded(name, value string) error {
	if kafkaconf.IsProviderSetting(name) {
		c.providerSettings = append(c.providerSettings[:len(c.providerSettings):len(c.providerSettings)], kafkaconf.Property{Name: name, Value: value})
		return nil
	}
	expanded, unresolved := c.providers.Expand(value)
	if _, err := os.Stat(value); err == nil && canonicalName(name) == "data-dir" { // an earlier release stored data under that name
		expanded, unresolved = value, nil
	}
	expand := func(text string) string {
		text, _ = c.providers.Expand(text)
		return text
	}
	if tolerated, err := security.CheckExpandedLogin(name, value, expanded, expand); tolerated {
		expanded, unresolved = value, err
	} else if err != nil {
		return inSetting(name, err)
	}
	severe := true
	switch {
	case unresolved != nil, strings.HasSuffix(name, ".mapping.rules"): // ${name} is a group of the rule's pattern
	case plainPlaceholder.MatchString(value):
		unresolved = errors.New("it names no provider, as ${env:NAME} does")
	case foreignPlaceholder.MatchString(value):
		unresolved, severe = errors.New("only ${provider:...} is replaced"), false // it may be a password
	}
	c.noteValue(name, nil)
	err := c.set(name, expanded)
	switch {
	case unresolved == nil:
	case err != nil:
		return fmt.Errorf("%w (unresolved placeholder: %w)", err, unresolved)
	default:
		_, ignored := c.notes.ignored[name]
		c.noteValue(name, &SettingWarning{name, fmt.Sprintf("unresolved placeholder: %v", unresolved), "the placeholder stays in the value",
			"write the value, or define the provider with config.providers and config.providers.ALIAS.class", severe && !ignored})
	}
	return err
}

// noteTrailingComment explains a comment after a value, which properties files and variables do
// not have. err is the result of setting the value.
func (c *Config) noteTrailingComment(name, value string, err error) error {
	const remedy = "put comments on lines of their own"
	if !trailingComment.MatchString(value) || strings.HasSuffix(name, "sasl.jaas.config") { // it has comments, and its own warning
		return err
	}
	if err != nil {
		return fmt.Errorf("%w (%s)", err, remedy)
	}
	if _, noted := c.notes.values[canonicalName(name)]; !noted {
		c.noteValue(name, &SettingWarning{name, "the value seems to end in a comment", "the comment is part of the value, as in Kafka", remedy, false})
	}
	return nil
}

// noteValue replaces the warning about the value of a setting; nil removes it.
func (c *Config) noteValue(name string, warning *SettingWarning) {
	if warning == nil && len(c.notes.values) == 0 {
		return
	}
	if name = canonicalName(name); warning != nil {
		c.notes.values = with(c.notes.values, name, *warning)
	} else {
		c.notes.values = maps.Clone(c.notes.values)
		delete(c.notes.values, name)
	}
}

// canonicalName is the same for all spellings of a setting.
func canonicalName(name string) string {
	if setting, err := findSetting(name); err == nil {
		return setting.Name
	}
	return variableName(name)
}

// with returns a copy of m with one entry set, so that copies of a Config do not see the change.
func with[V any](m map[string]V, name string, value V) map[string]V {
	next := map[string]V{}
	maps.Copy(next, m)
	next[name] = value
	return next
}
