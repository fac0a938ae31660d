package meta

import "slices"

// Some defaults of topics have several broker settings, such as log.retention.ms and log.retention.hours. Only one of
// them applies: that of the strongest source, and within a source the first of ConfigKey.Synonyms.

// SynonymsOf returns the broker settings that set the same default as name, including it. It is nil if there is no other.
func SynonymsOf(name string) []ConfigSynonym {
	for _, key := range topicConfigs {
		if len(key.Synonyms) > 1 && slices.ContainsFunc(key.Synonyms, func(s ConfigSynonym) bool { return s.Name == name }) {
			return key.Synonyms
		}
	}
	return nil
}

// SupersededBy returns the synonym that applies in place of a broker setting, if there is one. sources has the strongest
// source of each setting, and may omit those that are not set.
func SupersededBy(name string, sources map[string]ConfigSource) (winner ConfigSynonym, superseded bool) {
	strongest := ConfigSourceDefault
	for _, synonym := range SynonymsOf(name) {
		if sources[synonym.Name] > strongest {
			winner, strongest = synonym, sources[synonym.Name]
		}
	}
	return winner, winner.Name != "" && winner.Name != name
}

// SupersededChange finds a setting that changes would set without effect, and the synonym that would apply in its place.
// configs are the dynamic settings of the broker, or of all brokers, before the changes.
func SupersededChange(configs map[string]string, changes []ConfigChange) (name, winner string, found bool) {
	sources := map[string]ConfigSource{}
	for _, name := range sortedKeys(configs) {
		sources[name] = ConfigSourceBrokerDynamic
	}
	for _, change := range changes {
		sources[change.Name] = ConfigSourceBrokerDynamic
		if change.Op == ConfigDelete {
			delete(sources, change.Name)
		}
	}
	for _, change := range changes {
		if synonym, superseded := SupersededBy(change.Name, sources); superseded && change.Op != ConfigDelete {
			return change.Name, synonym.Name, true
		}
	}
	return "", "", false
}

// InTopicUnit converts a valid value of the broker setting to the unit of the topic's setting.
func (s ConfigSynonym) InTopicUnit(value string) string {
	converted, _ := s.convert(value)
	return converted
}
