package meta

import (
	"maps"
	"slices"
)

// A broker that starts without its configuration file would fall back to a shorter retention and delete records at once.
// So a static setting that disappears with the file keeps its value until the operator gives a file or another value.

// KeptSetting is a static setting of the broker's last run that is missing now.
type KeptSetting struct {
	Name, Value string
	topicKey    *ConfigKey // the topic setting whose default it is
}

// KeepMissing returns d with the settings of the last run without which it would delete records sooner.
// REQUIRES: d has only static settings.
func (d *Defaults) KeepMissing(last RetentionSettings) (*Defaults, []KeptSetting) {
	last = retentionSettingsOf(last)
	own := d.layers[0].configs
	compared := Defaults{layers: d.layers, differing: d.WithPeers(map[int32]RetentionSettings{0: last}).peers}
	shortened := compared.HeldSettings()

	next := *d
	var kept []KeptSetting
	for _, name := range keptTopicSettings {
		if _, ok := shortened[name]; !ok {
			continue
		}
		key, _ := topicConfigs.lookup(name)
		setting, ok := missingSetting(key, own, last)
		if !ok {
			continue
		}
		configs := maps.Clone(next.layers[0].configs)
		if configs == nil {
			configs = map[string]string{}
		}
		configs[setting.Name] = setting.Value
		if extended, err := NewDefaults(configs); err == nil { // otherwise a new setting contradicts it
			next.layers = extended.layers
			kept = append(kept, setting)
		}
	}
	return &next, kept
}

// missingSetting returns the synonym of key that decided in the last run, unless the operator has changed one since.
func missingSetting(key *ConfigKey, own, last RetentionSettings) (KeptSetting, bool) {
	changed := slices.ContainsFunc(key.Synonyms, func(synonym ConfigSynonym) bool {
		value, set := own[synonym.Name]
		lastValue, wasSet := last[synonym.Name]
		return set && (!wasSet || value != lastValue)
	})
	if changed {
		return KeptSetting{}, false
	}
	for _, synonym := range key.Synonyms {
		if value, wasSet := last[synonym.Name]; wasSet {
			_, set := own[synonym.Name]
			return KeptSetting{synonym.Name, value, key}, !set
		}
	}
	return KeptSetting{}, false
}

// Applies reports whether no dynamic setting overrides s.
func (d *Defaults) Applies(s KeptSetting) bool {
	return d.DescribeTopic(&Topic{}, s.topicKey).Source == ConfigSourceBroker
}
