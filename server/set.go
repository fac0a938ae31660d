package server

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"ringlog/internal/base/units"
	"ringlog/meta"
)

// variableName is a setting's name as it follows the prefix of an environment variable. All
// spellings of one setting (journal-bytes, ringlog.journal.bytes) have the same.
func variableName(name string) string {
	return strings.TrimPrefix(strings.ToUpper(underscores.Replace(name)), "RINGLOG_")
}

var underscores = strings.NewReplacer(".", "_", "-", "_")

// settingsByVariable has the first setting with each variableName.
var settingsByVariable = sync.OnceValue(func() map[string]Setting {
	index := map[string]Setting{}
	for _, setting := range slices.Backward(Settings()) {
		index[variableName(setting.Name)] = setting
		if setting.Kafka != "" {
			index[variableName(setting.Kafka)] = setting
		}
	}
	return index
})

// findSetting looks a setting up by its name, its flag or Kafka's name.
func findSetting(name string) (Setting, error) {
	wanted := variableName(name)
	if wanted == "LOG_DIR" {
		wanted = "LOG_DIRS"
	}
	if setting, found := settingsByVariable()[wanted]; found {
		return setting, nil
	}
	var names []string
	for _, setting := range Settings() {
		names = append(names, setting.Name, setting.Kafka)
	}
	if end := strings.IndexAny(name, separators); end >= 0 { // a value after the wrong separator
		name = name[:end+1] + hidden
	}
	if near, ok := meta.Nearest(name, append(names, kafkaSettings...)); ok {
		return Setting{}, fmt.Errorf("%w %q; did you mean %s?", errUnknownSetting, name, near)
	}
	return Setting{}, fmt.Errorf("%w %q", errUnknownSetting, name)
}

// Set sets one setting by its name, its flag or Kafka's name. Space around the value is dropped,
// and sizes and durations may have units. Kafka settings without an effect here are accepted and
// logged at startup. Set checks the value alone; Validate checks the whole configuration.
func (c *Config) Set(name, value string) error {
	return c.setExpanded(strings.TrimSpace(name), value)
}

func (c *Config) set(name, value string) error {
	setting, err := findSetting(name)
	if err != nil {
		return c.ignoreKafkaSetting(name, strings.TrimSpace(value), err)
	}
	if setting.Name == "data-dir" {
		return inSetting(name, c.setDataDirs(value, strings.HasPrefix(variableName(name), "LOG_")))
	}
	if value, err = units.EnteredSetting(setting.Name, strings.TrimSpace(value)); err != nil && slices.Contains(toleratedSettings, setting.Name) {
		c.noteInvalid(setting.Name, "its unit is not understood")
		return nil
	} else if err != nil {
		return inSetting(name, err)
	}
	if setting.set != nil {
		return inSetting(name, setting.set(c, value))
	}
	return c.setBroker(setting.Name, value)
}

func (c *Config) setBroker(name, value string) error {
	if value = translateKafkaValue(name, value); name == "process.roles" {
		if c.Cluster.Learner = value == "broker"; c.Cluster.Learner {
			return nil
		}
	}
	value = c.capOffsetMetadata(name, value)
	key, _ := meta.BrokerConfigKey(name)
	err := key.Check(value)
	if invalid, ok := errors.AsType[*meta.ConfigError](err); ok && slices.Contains(toleratedSettings, name) {
		c.noteInvalid(name, invalid.Reason)
		return nil
	} else if err != nil {
		return err
	}
	if key.Type == meta.ConfigBoolean {
		value = strings.ToLower(value)
	}
	if c.Broker == nil {
		c.Broker = make(map[string]string)
	}
	c.Broker[name] = value
	return nil
}

func (c *Config) setDataDir(value string) error { return c.setDataDirs(value, false) }

// setDataDirs takes an existing path literally, so that data stored under a name with a comma or
// a trailing space is still found. log.dirs is a list; in data-dir only ",/" starts a second path.
func (c *Config) setDataDirs(value string, isList bool) error {
	dirs := splitList(value)
	if !isList && len(dirs) > 1 && !strings.HasPrefix(dirs[1], "/") {
		dirs = []string{strings.TrimSpace(value)}
	}
	switch _, err := os.Stat(value); {
	case err == nil:
		dirs = []string{value}
	case len(dirs) == 0:
		return errors.New("the value is empty")
	case slices.ContainsFunc(dirs, isUninterpreted):
		return fmt.Errorf("%q: ~, ${...} and trailing comments are not interpreted; write the plain path", value)
	}
	if c.DataDir, c.LogDirs = dirs[0], nil; len(dirs) > 1 {
		c.LogDirs = dirs
	}
	return nil
}

// isUninterpreted reports whether a path has syntax that a shell would have removed.
func isUninterpreted(path string) bool {
	return strings.HasPrefix(path, "~/") || strings.Contains(path, "${") || strings.Contains(path, " #")
}
