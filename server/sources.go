package server

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"ringlog/extension"
	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
	"ringlog/internal/base/kafkaconf"
)

// Sources are the inputs of a configuration, in increasing order of precedence.
type Sources struct {
	// File is a TOML or Java properties file; empty for none.
	File string
	// Environment is in the form of os.Environ. KAFKA_* and RINGLOG_* variables are read, and
	// the JAAS file that KAFKA_OPTS names.
	Environment []string
	// Overrides are "name=value"; later ones win.
	Overrides []string
	// Frontends become Config.Frontends before validation, which rejects TLS and SASL settings that apply to no listener.
	Frontends []extension.Frontend
}

// LoadConfig returns the configuration that `ringlog serve` would have in this process, with settings in place of its
// --set flags, and with further frontends. It reads the environment, and its Logger writes to standard error at the
// configured log-level.
func LoadConfig(settings []string, frontends ...extension.Frontend) (Config, error) {
	config, err := Sources{Environment: os.Environ(), Overrides: settings, Frontends: frontends}.Load()
	config.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: config.LogLevel}))
	return config, err
}

// Load returns the validated configuration, with defaults filled in. The error joins all faults.
func (s Sources) Load() (Config, error) {
	image := findImage(s.Environment)
	config, err := s.loadFiles(image, s.File)
	switch mounted := image.mountedFile(s.File); {
	case mounted == "":
	case config.predatesMountedFiles():
		config.noteSkippedFile(mounted)
	default:
		return s.loadFiles(image, s.File, mounted)
	}
	return config, err
}

// configFile is the content of a configuration file.
type configFile struct {
	path string
	text []byte
}

// loadFiles is Load with the given files, of which later ones win. Empty paths are skipped.
func (s Sources) loadFiles(image *containerImage, paths ...string) (Config, error) {
	var files []configFile
	var fileErr error
	for _, path := range paths {
		if path != "" && fileErr == nil {
			files = append(files, configFile{path: path})
			files[len(files)-1].text, fileErr = readConfigFile(path) // once, because it may be a pipe
		}
	}
	variables := readVariables(s.Environment)
	file := Config{providers: s.findProviders(files, variables), clockFile: clockFileOf(s.Environment), image: image, Frontends: s.Frontends}
	file.kerberos = kerberos.EnvironmentOf(s.Environment)
	file.loginFile, file.notes.loginFileErr = jaas.ReadFile(s.Environment)
	for _, f := range files {
		if fileErr == nil {
			fileErr = file.applyFile(f.path, f.text)
			file.liftPresets(f.path)
		}
	}
	onlyPresets := len(files) == 1 && file.presetAddresses && len(file.Broker) == 0
	file.hasFile = len(files) > 0 && !onlyPresets
	config, err := s.load(file, fileErr, variables)
	for i, reason := range config.notes.skipped {
		config.notes.skipped[i] = file.providers.Redact(reason)
	}
	return config, file.providers.Redact(err)
}

// findProviders reads all sources for config.providers, which may follow the settings that use them.
func (s Sources) findProviders(files []configFile, variables []variable) *kafkaconf.Providers {
	var scratch Config
	for _, f := range files {
		_ = scratch.applyFile(f.path, f.text) // load reports all faults
	}
	_ = s.apply(&scratch, variables)
	return kafkaconf.NewProviders(scratch.providerSettings, s.Environment)
}

// load adds the variables and overrides to what the file has set.
func (s Sources) load(file Config, fileErr error, variables []variable) (Config, error) {
	plain, plainErr := s.merge(file, nil)
	if fileErr != nil {
		return plain, errors.Join(fileErr, s.override(&file))
	}
	plainUse := variablesApplied
	if plainErr == nil {
		plainUse = plain.variableUse()
	}
	if plainUse == variablesSkipped {
		config := s.mergeForUpgrade(file, plain, variables)
		return config, config.checkSecurityApplied(variables)
	}
	file.deriveListeners(variables)
	config, err := s.merge(file, variables)
	hasVariables := len(config.notes.applied) > 0
	if plainUse == variablesUnknown && hasVariables {
		return config, errors.Join(plain.askAboutVariables(), err)
	}
	if err != nil || !hasVariables {
		return config, err
	}
	switch config.variableUse() {
	case variablesUnknown:
		return config, config.askAboutVariables()
	case variablesSkipped: // a variable leads to an old directory
		file.DataDir, plain.DataDir = config.DataDir, config.DataDir
		kept := file.withoutDataLoss(plain, variables)
		return s.merge(file, kept)
	}
	return config, nil
}

// merge applies variables and overrides to a copy of config, and validates the result.
func (s Sources) merge(config Config, variables []variable) (Config, error) {
	config.Broker = maps.Clone(config.Broker)
	config.notes.skipped = slices.Clone(config.notes.skipped)
	if err := s.apply(&config, variables); err != nil {
		return config, err
	}
	if err := config.ensureImageDefaults(variables); err != nil {
		return config, err
	}
	config.EnsureDefaults()
	err := config.Validate()
	if err != nil && len(config.notes.applied) > 0 {
		err = fmt.Errorf("%w\nset by the environment: %s", err, strings.Join(config.notes.applied, " "))
	}
	return config, err
}

func (s Sources) apply(config *Config, variables []variable) error {
	var faults []error
	for _, v := range variables {
		faults = append(faults, config.setVariable(v))
	}
	return errors.Join(append(faults, s.override(config))...)
}

func (s Sources) override(config *Config) error {
	var faults []error
	for _, override := range s.Overrides {
		if name, value, found := strings.Cut(override, "="); found {
			faults = append(faults, config.Set(name, value))
		} else {
			faults = append(faults, fmt.Errorf("--set %q is not name=value", RedactSetting(override)))
		}
	}
	return errors.Join(faults...)
}

// configNotes is what startup logs about the sources of a configuration.
type configNotes struct {
	values       map[string]SettingWarning // by canonicalName
	ignored      map[string]string         // Kafka settings without an effect; the values may be secrets
	loginFileErr error

	applied   []string // environment variables
	unrelated []string // environment variables that name no setting
	skipped   []error  // why other variables were not applied
}

// variableWarnings returns the skipped variables that log warns about. An empty one is routine in templates.
func (n *configNotes) variableWarnings() (warnings []SettingWarning) {
	for _, reason := range n.skipped {
		if !errors.Is(reason, errEmptyVariable) {
			warnings = append(warnings, SettingWarning{Setting: "environment", Problem: reason.Error(),
				Consequence: "the broker starts without the variable", Remedy: "correct the variable, or remove it"})
		}
	}
	return warnings
}

func (n *configNotes) log(log *slog.Logger) {
	if len(n.applied) > 0 {
		log.Info("environment variables applied", "variables", n.applied)
	}
	if len(n.ignored) > 0 {
		log.Info("ignoring Kafka settings that have no effect in Ringlog", "settings", slices.Sorted(maps.Keys(n.ignored)))
	}
	if len(n.unrelated) > 0 {
		log.Info("ignoring environment variables that are not settings", "variables", n.unrelated)
	}
	for _, reason := range n.skipped {
		log.Warn("environment variable not applied", "reason", reason)
	}
}
