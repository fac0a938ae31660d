package jaas

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ringlog/internal/base/kafkaconf"
)

// FileProperty is the Java system property that names a JAAS file.
const FileProperty = "java.security.auth.login.config"

// optionVariables hold the JVM options of Kafka's scripts, in increasing order of precedence.
var optionVariables = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_OPTS"}

var (
	propertyOption    = regexp.MustCompile(`(?:^|[\s"'])-D([^\s="']+)=(=?"[^"]*"|=?'[^']*'|[^\s"']*)`)
	propertyReference = regexp.MustCompile(`\$\{\{.*?\}\}|\$\{[^}]*\}`)
)

// File is the sections of a JAAS file by name.
type File map[string][]Entry

// SystemProperties returns the -Dname=value options in an environment in the form of os.Environ.
func SystemProperties(environment []string) map[string]string {
	variables := kafkaconf.Variables(environment)
	properties := map[string]string{"/": "/", "file.separator": "/"}
	if home := variables["HOME"]; home != "" {
		properties["user.home"] = home
	}
	for _, name := range optionVariables {
		for _, match := range propertyOption.FindAllStringSubmatch(variables[name], -1) {
			properties[match[1]] = strings.Trim(match[2], `"'`)
		}
	}
	return properties
}

// ReadFile reads the JAAS file that the JVM options in environment name. Without one it returns nil.
func ReadFile(environment []string) (File, error) {
	properties := SystemProperties(environment)
	path := strings.TrimLeft(properties[FileProperty], `="'`) // "==" tells Java to read no other file
	if path == "" {
		return nil, nil
	}
	path, err := expand(strings.TrimPrefix(strings.TrimPrefix(path, "file://"), "file:"), properties)
	if err != nil {
		return nil, err
	}
	text, err := kafkaconf.ReadText(path)
	if err != nil {
		return nil, err
	}
	t := &tokenizer{text: []rune(text), inFile: true}
	file, err := parseFile(t, properties)
	if err != nil {
		return nil, fmt.Errorf("%s:%d: %w", path, t.line(), err)
	}
	return file, nil
}

// parseFile reads sections of the form `name { entry ... };`.
func parseFile(t *tokenizer, properties map[string]string) (File, error) {
	file := File{}
	for name := t.next(); name.kind != endOfText; name = t.next() {
		if !t.isText(name) || t.next().kind != '{' {
			return nil, errors.New("expected the name of a section and {")
		}
		if _, again := file[name.text]; again {
			return nil, errors.New("a section appears twice")
		}
		file[name.text] = nil
		for module := t.next(); module.kind != '}'; module = t.next() {
			entry, err := parseEntry(t, module)
			if err != nil {
				return nil, err
			}
			for option, value := range entry.Options {
				if entry.Options[option], err = expand(value, properties); err != nil {
					return nil, err
				}
			}
			file[name.text] = append(file[name.text], entry)
		}
		if t.next().kind != ';' {
			return nil, errors.New("expected a semicolon after }")
		}
	}
	return file, nil
}

// expand replaces ${name} with a system property. As in Java, ${{name}} stays.
func expand(value string, properties map[string]string) (_ string, err error) {
	expanded := propertyReference.ReplaceAllStringFunc(value, func(reference string) string {
		if strings.HasPrefix(reference, "${{") {
			return reference
		}
		property := properties[reference[2:len(reference)-1]]
		if property == "" {
			err = errors.New("${...} names a system property that no -D option in KAFKA_OPTS sets")
		}
		return property
	})
	return expanded, err
}

// ServerSection returns the section of the first listener that has one, or else KafkaServer.
func (f File) ServerSection(listeners ...string) []Entry {
	for _, listener := range listeners {
		if section := f[strings.ToLower(listener)+".KafkaServer"]; len(section) > 0 {
			return section
		}
	}
	return f["KafkaServer"]
}

// ClientSection returns the section that Kafka's clients read.
func (f File) ClientSection() []Entry { return f["KafkaClient"] }

// Merge combines the entries of one module. As in Kafka, the first entry that has an option wins.
func Merge(section []Entry, module string) (merged Entry, found bool) {
	merged = Entry{module, map[string]string{}}
	for _, entry := range slices.Backward(section) {
		if entry.Module == module {
			maps.Copy(merged.Options, entry.Options)
			found = true
		}
	}
	return merged, found
}
