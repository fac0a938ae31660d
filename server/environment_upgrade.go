package server

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// The first release did not read the environment. A variable that had no effect then must not
// make the broker abandon, delete or expose its data, or fail to start, after an upgrade.

// variableUse is the optional property environment of a disk's label or mark.
type variableUse string

const (
	variablesUnknown variableUse = ""
	variablesApplied variableUse = "true"
	variablesSkipped variableUse = "false"
)

func variableUseOf(applied bool) variableUse { return variableUse(strconv.FormatBool(applied)) }

func parseVariableUse(values map[string]string) variableUse {
	if use := variableUse(values["environment"]); use == variablesApplied || use == variablesSkipped {
		return use
	}
	return variablesUnknown
}

func (u variableUse) line() string {
	if u == variablesUnknown {
		return ""
	}
	return "environment=" + string(u) + "\n"
}

// variableUse returns variablesSkipped for a node that was created by a release that ignored variables. It returns
// variablesUnknown if the node is about to replace its metadata directory, and nothing else records that.
func (c *Config) variableUse() variableUse {
	dir := c.MetadataDirectory()
	text, err := nodedir.ReadSmall(filepath.Join(dir, nodedir.Properties))
	if err == nil {
		id, _ := parseIdentity(text) // startup reports the error
		return variableUseOf(id.readsEnvironment)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return variablesApplied
	}
	listed := probeAll(c.Directories())
	if !slices.ContainsFunc(listed, probe.labelled) {
		return variablesApplied
	}
	if use := keptVariableUse(dir, listed); use != variablesUnknown || markedAfter(dir, 0) {
		return use
	}
	return variablesApplied // startup asks for the directory or the mark
}

// keptVariableUse returns what the newest label among listed records, or else the mark in the replaced metadataDir.
func keptVariableUse(metadataDir string, listed []probe) variableUse {
	if use := newestLabel(listed).variables; use != variablesUnknown {
		return use
	}
	text, _ := nodedir.ReadSmall(filepath.Join(metadataDir, nodedir.Replace))
	values, _ := parseProperties(text)
	return parseVariableUse(values)
}

func (c *Config) askAboutVariables() error {
	return fmt.Errorf("cannot tell whether environment variables apply to this node, whose metadata directory was replaced; run ringlog disk replace %s again, and %s",
		c.MetadataDirectory(), variablesChoice)
}

// Prefixes of the settings that say which data a broker owns, where it serves it and for how long it keeps it.
var (
	identitySettings = []string{"data-dir", metadataDirSetting, "node.id", "broker.id", "cluster", "peer", "controller.quorum."}
	addressSettings  = []string{"kafka-addr", "advertised-addr", "admin-", "native-", "http-"}
	lifetimeSettings = []string{
		"log.retention.", "log.local.", "log.cleanup.", "log.cleaner.", "log.roll.", "log.segment.", "log.flush.",
		"offsets.retention.", "offsets.topic.", "ringlog.retention.", "remote.log.",
	}
)

func (v variable) isOneOf(prefixes []string) bool {
	_, err := findSetting(v.setting)
	return err == nil && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(v.setting, prefix) })
}

// mergeForUpgrade applies the variables that are safe for an old data directory. plain is the
// valid configuration without any variable.
func (s Sources) mergeForUpgrade(file, plain Config, variables []variable) Config {
	variables = slices.DeleteFunc(file.withoutDataLoss(plain, variables), func(v variable) bool {
		if v.isOneOf(identitySettings) || v.isOneOf(addressSettings) {
			file.skipForUpgrade(v, plain.DataDir)
			return true
		}
		return false
	})
	config, err := s.merge(file, variables)
	if err != nil {
		plain.notes.skipped = append(file.notes.skipped, fmt.Errorf("all variables are ignored, as before the upgrade, because of: %w", err))
		return plain
	}
	return config
}

// withoutDataLoss drops, with a warning, the variables that could delete data earlier than plain.
func (c *Config) withoutDataLoss(plain Config, variables []variable) (kept []variable) {
	for _, v := range variables {
		if v.isOneOf(lifetimeSettings) && !extendsRetention(plain, v) {
			c.skipForUpgrade(v, plain.DataDir)
		} else {
			kept = append(kept, v)
		}
	}
	return kept
}

func (c *Config) skipForUpgrade(v variable, dir string) {
	c.notes.skipped = append(c.notes.skipped, fmt.Errorf(
		"%s could abandon, delete or expose data in %s, which was created by a release that ignored it; to apply it, set %s with --set or in the configuration file",
		v.name, dir, v.setting))
}

// extendsRetention reports whether v is a retention limit that is no lower than that of plain.
func extendsRetention(plain Config, v variable) bool {
	changed := Config{Broker: maps.Clone(plain.Broker), providers: plain.providers}
	if !strings.HasPrefix(v.setting, "log.retention.") || changed.setUnquoted(v.setting, v.value) != nil {
		return false
	}
	before, beforeErr := meta.NewDefaults(plain.Broker)
	after, afterErr := meta.NewDefaults(changed.Broker)
	limit := func(defaults *meta.Defaults, name string) uint64 {
		key, _ := meta.TopicConfigKey(name)
		value, _ := strconv.ParseInt(defaults.DescribeTopic(&meta.Topic{}, key).Value, 10, 64)
		return uint64(max(value, -1)) // unlimited becomes the largest value
	}
	return beforeErr == nil && afterErr == nil &&
		limit(after, "retention.ms") >= limit(before, "retention.ms") && limit(after, "retention.bytes") >= limit(before, "retention.bytes")
}
