package server

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"ringlog/internal/base/flattoml"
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
// joins all faults, each with its line. Only Sources.Load resolves the placeholders of config providers.
func (c *Config) ReadFile(path string) error {
	text, err := readConfigFile(path)
	if err != nil {
		return err
	}
	return c.applyFile(path, text)
}

func readConfigFile(path string) ([]byte, error) {
	text, err := textfile.Read(path, configFileBytesMax)
	return text, inSetting("configuration file", err)
}

func (c *Config) applyFile(path string, text []byte) error {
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
	_, notTOML := errors.AsType[*flattoml.SyntaxError](err)
	return notTOML
}

func (c *Config) read(path string, text []byte) error {
	entries, syntax := flattoml.Parse(text)
	var faults []error
	lineOfSetting := make(map[string]int)
	for _, entry := range entries {
		name, line := entry.Name(), entry.Line
		fault := func(err error) { faults = append(faults, fmt.Errorf("%s:%d: %w", path, line, err)) }
		if entry.IsTable {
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
		err := entry.Err
		if err == nil {
			err = c.Set(name, strings.Join(entry.Values, ","))
		}
		if err != nil {
			fault(err)
		}
	}
	if syntax != nil {
		if strings.Contains(syntax.Message, "start of value") {
			syntax.Message += " (or name the file *.properties)"
		}
		faults = append(faults, fmt.Errorf("%s:%d: %w", path, syntax.Line, syntax))
	}
	return errors.Join(faults...)
}
