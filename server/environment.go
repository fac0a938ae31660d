package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/frontend/security"
	"ringlog/internal/base/readysocket"
	"ringlog/internal/base/wallclock"
	"ringlog/meta"
)

// variablePrefixes are in increasing order of precedence. KAFKA_CFG_ is used by Bitnami's images.
var variablePrefixes = []string{"KAFKA_", "KAFKA_CFG_", "RINGLOG_"}

// clientSettings are also names of Kafka client settings. A KAFKA_* variable for one of them may be
// meant for an application that shares the environment, so an unusable value is only a warning.
var clientSettings = []string{
	"compression.type", "connections.max.idle.ms", "fetch.max.bytes", "sasl.jaas.config",
	"ssl.keystore.location", "ssl.keystore.key", "ssl.truststore.location",
}

var errEmptyVariable = errors.New("is empty")

// variable is an environment variable with one of variablePrefixes.
type variable struct {
	name, value string
	rank        int    // index into variablePrefixes
	setting     string // the name in Settings if there is one; empty if the variable is unrelated
}

// readVariables returns the variables that may be settings, in the order in which they apply.
func readVariables(environment []string) (variables []variable) {
	for _, entry := range slices.Sorted(slices.Values(environment)) { // LOG_DIR before LOG_DIRS
		name, value, _ := strings.Cut(entry, "=")
		if name == wallclock.Variable || name == readysocket.RootVariable {
			continue
		}
		for rank, prefix := range slices.Backward(variablePrefixes) {
			if rest, found := strings.CutPrefix(name, prefix); found {
				variables = append(variables, variable{name, strings.TrimSpace(value), rank, settingOfVariable(prefix, rest)})
				break
			}
		}
	}
	slices.SortStableFunc(variables, func(a, b variable) int { return a.rank - b.rank })
	return variables
}

func settingOfVariable(prefix, rest string) string {
	// Kafka's images write "." as "_", "_" as "__" and "-" as "___".
	name := strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(rest))
	setting, err := findSetting(name)
	if err != nil {
		return name
	}
	if prefix == "RINGLOG_" || name == setting.Kafka || name == "log.dir" || name == setting.Name && strings.Contains(name, ".") {
		return setting.Name
	}
	return "" // KAFKA_MEMORY and KAFKA_DATA_DIR mean nothing to Kafka
}

// setVariable applies one variable. Only an unusable value for a broker setting is an error.
func (c *Config) setVariable(v variable) error {
	notes := &c.notes
	if v.name == "KAFKA_OPTS" && c.loginFile != nil {
		notes.applied = append(notes.applied, v.name)
		return nil
	}
	// Kubernetes and Docker set NAME_PORT=tcp://... for every service.
	if v.setting == "" || strings.HasPrefix(v.value, "tcp://") {
		notes.unrelated = append(notes.unrelated, v.name)
		return nil
	}
	if v.value == "" && !security.MayBeEmpty(v.setting) {
		notes.skipped = append(notes.skipped, fmt.Errorf("%s %w", v.name, errEmptyVariable))
		return nil
	}
	if v.setting == "data-dir" && strings.Contains(v.name, "_LOG_") {
		v.setting = "log.dirs" // a list, unlike data-dir
	}
	err := inSetting(v.name, c.setUnquoted(v.setting, v.value))
	_, ignored := notes.ignored[v.setting]
	switch unknown := errors.Is(err, errUnknownSetting); {
	case unknown && v.isMisspeltSecurity():
		return err
	case unknown && !looksMisspelt(v.setting):
		notes.unrelated = append(notes.unrelated, v.name)
	case unknown, err != nil && v.rank == 0 && slices.Contains(clientSettings, v.setting):
		notes.skipped = append(notes.skipped, err)
	case err != nil:
		return err
	case !ignored:
		notes.applied = append(notes.applied, v.name)
	}
	return nil
}

func looksMisspelt(name string) bool {
	var names []string
	for _, setting := range Settings() {
		names = append(names, variableName(setting.Name), variableName(setting.Kafka))
	}
	_, near := meta.Nearest(variableName(name), names)
	return near
}

// deriveListeners follows Kafka's container images: if only KAFKA_ADVERTISED_LISTENERS is given,
// the broker listens on those ports on all interfaces.
func (c *Config) deriveListeners(variables []variable) {
	for _, v := range variables {
		if c.KafkaAddr != "" || c.presetAddresses || !v.derivesListeners() {
			continue
		}
		advertised, _ := c.providers.Expand(strings.Trim(v.value, `"'`))
		entries, _ := parseListeners(advertised) // Validate reports both errors
		c.KafkaAddr = listenersFor(entries)
	}
}

func (v variable) derivesListeners() bool { return v.name == "KAFKA_ADVERTISED_LISTENERS" }

// listenersFor returns listeners on all interfaces, with the advertised names and ports.
func listenersFor(advertised []namedAddress) string {
	var listeners []string
	for _, entry := range advertised {
		listeners = append(listeners, fmt.Sprintf("%s://:%d", entry.name, entry.port))
	}
	return strings.Join(listeners, ",")
}
