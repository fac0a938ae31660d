package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"ringlog/internal/base/textfile"
)

// configFileBytesMax bounds a configuration file.
const configFileBytesMax = 1 << 20

// ReadFile applies a TOML file or Kafka's server.properties: one setting per line, by its name or
// Kafka's.
//
//	data-dir = "/var/lib/ringlog"
//	num.partitions = 3
//	log.retention.hours = 48
//
// A dot is part of the name here, as in Kafka's own files, and makes no table: TOML as such
// would refuse max.connections beside max.connections.per.ip. The error
// joins all faults, each with its line.
func (c *Config) ReadFile(path string) error {
	text, err := textfile.Read(path, configFileBytesMax)
	if err != nil {
		return fmt.Errorf("configuration file: %w", err)
	}
	if isProperties(path, text) {
		return c.readKafkaProperties(path, text)
	}
	return c.read(path, text)
}

// isProperties chooses the syntax of a file. A valid TOML configuration is TOML under any name.
func isProperties(path string, text []byte) bool {
	err := new(Config).read(path, text)
	switch strings.ToLower(filepath.Ext(path)) {
	case ".toml":
		return false
	case ".properties":
		return err != nil
	}
	_, notTOML := errors.AsType[*unstable.ParserError](err)
	return notTOML
}

func (c *Config) read(path string, text []byte) error {
	var parser unstable.Parser
	parser.Reset(text)
	var faults []error
	lineOfSetting := make(map[string]int)
	for parser.NextExpression() {
		expression := parser.Expression()
		if expression.Kind == unstable.Comment {
			continue
		}
		line := 0
		var parts []string
		if expression.Kind == unstable.KeyValue || expression.Kind == unstable.Table || expression.Kind == unstable.ArrayTable {
			for key := expression.Key(); key.Next(); {
				parts = append(parts, string(key.Node().Data))
				if line == 0 {
					line = parser.Shape(key.Node().Raw).Start.Line
				}
			}
		}
		name := strings.Join(parts, ".")
		fault := func(err error) { faults = append(faults, fmt.Errorf("%s:%d: %w", path, line, err)) }
		if expression.Kind != unstable.KeyValue {
			fault(fmt.Errorf("[%s]: tables are not supported; write the full name of each setting", name))
			continue
		}
		setting, _ := findSetting(name) // Set reports unknown names
		known := cmp.Or(setting.Name, name)
		if before, again := lineOfSetting[known]; again {
			fault(fmt.Errorf("%s is set in line %d already", name, before))
			continue
		}
		lineOfSetting[known] = line
		value, err := tomlText(expression.Value())
		if err == nil {
			err = c.Set(name, value)
		}
		if err != nil {
			fault(err)
		}
	}
	if err := parser.Error(); err != nil {
		if strings.Contains(err.Error(), "start of value") { // as in a server.properties of Kafka's
			err = quotesError{err}
		}
		faults = append(faults, fmt.Errorf("%s:%d: %w", path, lineOfError(text, err), err))
	}
	return errors.Join(faults...)
}

// tomlText returns a value as the text that a flag would have.
func tomlText(value *unstable.Node) (string, error) {
	text := string(value.Data)
	switch value.Kind {
	case unstable.String, unstable.Bool:
		return text, nil
	case unstable.Integer:
		number, err := strconv.ParseInt(strings.TrimPrefix(text, "+"), 0, 64)
		if err != nil {
			return "", fmt.Errorf("%s is not a number of 64 bits", text)
		}
		return strconv.FormatInt(number, 10), nil
	case unstable.Float:
		return strings.ReplaceAll(text, "_", ""), nil
	case unstable.Array:
		var items []string
		for children := value.Children(); children.Next(); {
			item, err := tomlText(children.Node())
			if err != nil {
				return "", err
			}
			items = append(items, item)
		}
		return strings.Join(items, ","), nil
	}
	return "", fmt.Errorf("a value of kind %s is not supported", strings.ToLower(value.Kind.String()))
}

// quotesError says what a line of Kafka's own configuration files lacks here.
type quotesError struct{ error }

func (e quotesError) Error() string {
	return e.error.Error() + `; TOML strings need quotes, as in log.dirs = "/var/lib/ringlog" (or name the file *.properties)`
}
func (e quotesError) Unwrap() error { return e.error }

// lineOfError finds the line of a syntax error, of which the parser names the bytes.
func lineOfError(text []byte, err error) int {
	var syntax *unstable.ParserError
	if !errors.As(err, &syntax) || len(syntax.Highlight) == 0 {
		return 1 + bytes.Count(text, []byte("\n"))
	}
	at := min(max(cap(text)-cap(syntax.Highlight), 0), len(text)) // Highlight is a slice of text, behind which there may be more memory
	return 1 + bytes.Count(text[:at], []byte("\n"))
}
