package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"ringlog/internal/base/kafkaconf"
	"ringlog/internal/base/textfile"
)

const includeDepthMax = 5

var (
	includeLine     = regexp.MustCompile(`^include(dir)?\s+([^=\s].*)$`)
	includedName    = regexp.MustCompile(`^(?:[\w-]+|[^.].*\.conf)$`)
	trailingComment = regexp.MustCompile(`(?:^|\s)[#;].*`)
)

// relation names a value of krb5.conf. group is the enclosing braces, such as a realm.
type relation struct{ section, group, name string }

// profile holds the values of krb5.conf in order. The library's parser skips includes and rejects common values.
type profile map[relation][]string

// setting returns a value of [libdefaults]. The first one wins.
func (p profile) setting(name string) string {
	if values := p[relation{"libdefaults", "", name}]; len(values) > 0 {
		return values[0]
	}
	return ""
}

func (p profile) read(path string, depth int) error {
	if depth > includeDepthMax {
		return fmt.Errorf("%s: includes are nested too deeply", path)
	}
	text, err := kafkaconf.ReadText(path)
	if err != nil {
		return err
	}
	var section, previous string
	var groups []string
	for number, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(trailingComment.ReplaceAllString(line, ""))
		name, value, assigns := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch include := includeLine.FindStringSubmatch(line); {
		case line == "":
		case include != nil:
			if err := p.include(include[2], include[1] != "", depth+1); err != nil {
				return err
			}
		case line[0] == '[' && len(groups) == 0:
			section = strings.ToLower(strings.Trim(line, "[]* \t"))
		case section == "": // MIT Kerberos skips text before the first section
		case line[0] == '}' && len(groups) > 0:
			groups = groups[:len(groups)-1]
		case line == "{":
			groups = append(groups, previous)
		case value == "{":
			groups = append(groups, name)
		case !assigns:
			return fmt.Errorf("%s:%d: expected name = value or a closing brace", path, number+1)
		case value == "":
			previous = name
		default:
			key := relation{section, strings.Join(groups, " "), strings.ToLower(name)}
			p[key] = append(p[key], textfile.Unquote(value))
		}
	}
	return nil
}

func (p profile) include(path string, isDirectory bool, depth int) error {
	if !isDirectory {
		return p.read(path, depth)
	}
	entries, err := os.ReadDir(path)
	for _, entry := range entries {
		if err == nil && !entry.IsDir() && includedName.MatchString(entry.Name()) {
			err = p.read(filepath.Join(path, entry.Name()), depth)
		}
	}
	return err
}
