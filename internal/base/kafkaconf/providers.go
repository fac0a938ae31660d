package kafkaconf

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// ProvidersSetting lists the aliases of config providers, and is the prefix of their settings.
const ProvidersSetting = "config.providers"

const (
	classPrefix    = "org.apache.kafka.common.config.provider."
	envClass       = classPrefix + "EnvVarConfigProvider"
	fileClass      = classPrefix + "FileConfigProvider"
	directoryClass = classPrefix + "DirectoryConfigProvider"
)

// placeholder matches ${alias:key} and ${alias:path:key}.
var placeholder = regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// ErrNoProvider says that a placeholder names an alias that config.providers does not list.
var ErrNoProvider = errors.New(ProvidersSetting + " does not list its provider")

// provider looks up one value.
type provider func(path, key string) (string, error)

// Providers resolves placeholders. The zero value has no provider.
type Providers struct {
	byAlias  map[string]provider
	resolved []Property // placeholders and their values, for Redact
}

// IsProviderSetting reports whether name is config.providers or a setting of a provider.
func IsProviderSetting(name string) bool {
	return name == ProvidersSetting || strings.HasPrefix(name, ProvidersSetting+".")
}

// NewProviders configures the providers that settings list; later settings win. A provider that
// cannot be configured resolves nothing, and Expand says why.
func NewProviders(settings []Property, environment []string) *Providers {
	values := map[string]string{}
	for _, setting := range settings {
		values[foldName(setting.Name)] = strings.TrimSpace(setting.Value)
	}
	p := &Providers{byAlias: map[string]provider{}}
	for _, alias := range splitList(values[ProvidersSetting]) {
		prefix := ProvidersSetting + "." + alias
		lookup, err := newProvider(func(name string) (string, bool) {
			value, set := values[foldName(prefix+"."+name)]
			return value, set
		}, environment)
		if err != nil {
			lookup = func(string, string) (string, error) { return "", fmt.Errorf("%s.%w", prefix, err) }
		}
		p.byAlias[alias] = lookup
	}
	return p
}

// foldName makes names from files and from environment variables equal.
func foldName(name string) string {
	return strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(name))
}

func splitList(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// newProvider returns errors that start with the name of the setting at fault.
func newProvider(setting func(name string) (string, bool), environment []string) (provider, error) {
	paths, _ := setting("param.allowed.paths")
	switch class, _ := setting("class"); class {
	case envClass:
		pattern, set := setting("param.allowlist.pattern")
		if !set {
			pattern = ".*"
		}
		return envProvider(pattern, Variables(environment))
	case fileClass:
		return restrict(paths, readProperty)
	case directoryClass:
		return restrict(paths, readDirectoryEntry)
	case secretClass:
		return secretProvider(Variables(environment)), nil
	}
	return nil, fmt.Errorf("class must be EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider of %s, or %s", strings.TrimSuffix(classPrefix, "."), secretClass)
}

func envProvider(pattern string, variables map[string]string) (provider, error) {
	allowed, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("param.allowlist.pattern: %w", err)
	}
	allowed.Longest()
	return func(path, key string) (string, error) {
		value, set := variables[key]
		switch {
		case path != "":
			return "", errors.New("the environment provider takes no path")
		case allowed.FindString(key) != key:
			return "", errors.New("allowlist.pattern does not match the variable")
		case !set:
			return "", errors.New("the variable is not set")
		}
		return value, nil
	}, nil
}

// restrict limits a provider to a list of files and directories, if that is not empty. Symbolic
// links are resolved before the comparison.
func restrict(allowedPaths string, lookup provider) (provider, error) {
	var roots []string
	for _, path := range splitList(allowedPaths) {
		root, err := filepath.EvalSymlinks(path)
		if err != nil || !filepath.IsAbs(path) {
			return nil, fmt.Errorf("param.allowed.paths: %s is not an absolute path that exists", path)
		}
		roots = append(roots, root)
	}
	return func(path, key string) (string, error) {
		if path == "" {
			return "", errors.New("the placeholder needs a path and a key")
		}
		path, err := realPath(path)
		if err != nil {
			return "", err
		}
		contains := func(root string) bool {
			relative, err := filepath.Rel(root, path)
			return err == nil && filepath.IsLocal(relative)
		}
		if allowedPaths != "" && !slices.ContainsFunc(roots, contains) {
			return "", errors.New("the path is outside allowed.paths")
		}
		return lookup(path, key)
	}, nil
}

func realPath(path string) (string, error) {
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return "", err
		}
		path = dir + "/" + path // Join would remove ".." before links are resolved
	}
	return filepath.EvalSymlinks(path)
}

func readProperty(path, key string) (string, error) {
	text, err := ReadText(path)
	if err != nil {
		return "", err
	}
	list, err := ParseProperties(text)
	if err != nil {
		return "", errors.New("the file is not in properties syntax") // the parser's error may quote a secret
	}
	at := slices.IndexFunc(list, func(p Property) bool { return p.Name == key })
	if at < 0 {
		return "", errors.New("the file does not have that key")
	}
	return list[at].Value, nil
}

func readDirectoryEntry(dir, key string) (string, error) {
	path := filepath.Join(dir, key)
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || filepath.Base(key) != key {
		return "", cmp.Or(err, errors.New("the key is not the name of a file in the directory"))
	}
	return ReadText(path)
}

// Expand replaces the placeholders in value, once. As in Kafka, one that cannot be resolved stays
// as it is; the error is about the first of these. p may be nil.
func (p *Providers) Expand(value string) (expanded string, err error) {
	expanded = placeholder.ReplaceAllStringFunc(value, func(text string) string {
		parts := placeholder.FindStringSubmatch(text)
		if p == nil || p.byAlias[parts[1]] == nil {
			err = cmp.Or(err, ErrNoProvider) // the text may be part of a password
			return text
		}
		found, lookupErr := p.byAlias[parts[1]](parts[2], parts[3])
		if lookupErr != nil {
			err = cmp.Or(err, fmt.Errorf("%s: %w", text, lookupErr))
			return text
		}
		p.resolved = append(p.resolved, Property{text, strings.TrimSpace(found)})
		return found
	})
	return expanded, err
}
