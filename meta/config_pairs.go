package meta

import (
	"slices"
	"strconv"
)

// Kafka's LogConfig checks values against each other where one promise would break another. Of these pairs one is there
// without tiered storage: a record that must not be compacted yet, and must be compacted by now.
const (
	compactionLagMin = "min.compaction.lag.ms"
	compactionLagMax = "max.compaction.lag.ms"
)

// CheckTopicPairs says why configurations of a topic contradict each other or the broker's defaults, or nil: a *ConfigError. Only
// the broker that is asked knows its defaults, so this is no part of CheckTopicConfigs and CheckAlteration.
// A topic that sets neither of a pair is not at fault.
func (d *Defaults) CheckTopicPairs(configs map[string]string) error {
	if err := d.checkTier(configs); err != nil {
		return err
	}
	_, least := configs[compactionLagMin]
	_, most := configs[compactionLagMax]
	if !least && !most {
		return nil
	}
	return d.checkCompactionLag(configs, compactionLagMin, compactionLagMax)
}

// CheckAlteredPairs is CheckTopicPairs for what an alteration leads to.
func (d *Defaults) CheckAlteredPairs(image *Image, a *ConfigAlteration) error {
	configs, err := image.configsOf(a)
	if err != nil {
		return err
	}
	if err := d.checkTierDisabled(configs, a.changed(configs)); err != nil {
		return err
	}
	return d.CheckTopicPairs(a.changed(configs))
}

// CheckBrokerPairs does the same for an alteration of a broker's configurations, which topics follow that set nothing. Kafka
// takes such a pair there, and refuses every change of a topic from then on.
func (d *Defaults) CheckBrokerPairs(image *Image, a *ConfigAlteration) error {
	names := []string{"log.cleaner." + compactionLagMin, "log.cleaner." + compactionLagMax}
	sets := func(names ...string) bool {
		return slices.ContainsFunc(a.Changes, func(c ConfigChange) bool { return slices.Contains(names, c.Name) && c.Op != ConfigDelete })
	}
	after := &Defaults{layers: []configLayer{{ConfigSourceBrokerDynamic, a.changed(image.BrokerConfigs(a.Broker))}}}
	if a.Broker != EveryBroker {
		after.layers = append(after.layers, configLayer{ConfigSourceEveryBroker, image.BrokerConfigs(EveryBroker)})
	}
	after.layers = append(after.layers, d.layers[len(d.layers)-1])
	if sets(GroupAssignmentInterval.Synonyms[0].Name) {
		if err := after.checkGroupDefaults(); err != nil {
			return err
		}
	}
	if !sets(names...) {
		return nil
	}
	return after.checkCompactionLag(nil, names[0], names[1])
}

func (d *Defaults) checkCompactionLag(configs map[string]string, least, most string) error {
	holds := d.Topic(&Topic{Configs: configs})
	if holds.CompactionLagMinMillis <= holds.CompactionLagMaxMillis {
		return nil
	}
	return &ConfigError{Name: least, Value: strconv.FormatInt(holds.CompactionLagMinMillis, 10),
		Reason: "it is more than " + most + ", which is " + strconv.FormatInt(holds.CompactionLagMaxMillis, 10)}
}
