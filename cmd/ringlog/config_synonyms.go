package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// brokerConfigSources translates configReport.Source for a broker setting that is set.
var brokerConfigSources = map[string]meta.ConfigSource{
	strings.ToLower(kmsg.ConfigSourceDynamicBrokerConfig.String()):        meta.ConfigSourceBrokerDynamic,
	strings.ToLower(kmsg.ConfigSourceDynamicDefaultBrokerConfig.String()): meta.ConfigSourceEveryBroker,
	strings.ToLower(kmsg.ConfigSourceStaticBrokerConfig.String()):         meta.ConfigSourceBroker,
}

// withSynonyms adds the broker settings that can apply in place of the named ones.
func withSynonyms(names []string) []string {
	all := slices.Clone(names)
	for _, name := range names {
		for _, synonym := range meta.SynonymsOf(name) {
			if !slices.Contains(all, synonym.Name) {
				all = append(all, synonym.Name)
			}
		}
	}
	return all
}

// describeBroker is describeResource that also marks the settings that a synonym supersedes. Kafka's API reports each alone.
func describeBroker(ctx context.Context, client *kgo.Client, target configTarget, names []string) ([]configReport, error) {
	reports, err := describeResource(ctx, client, target, withSynonyms(names))
	sources, values := map[string]meta.ConfigSource{}, map[string]configSource{}
	for _, r := range reports {
		sources[r.Name], values[r.Name] = brokerConfigSources[r.Source], configSource{r.Name, r.Value, r.Source}
	}
	for i := range reports {
		r := &reports[i]
		if winner, superseded := meta.SupersededBy(r.Name, sources); superseded {
			r.SupersededBy = winner.Name
			r.Synonyms = slices.Insert(r.Synonyms, 0, values[winner.Name])
		}
	}
	return slices.DeleteFunc(reports, func(r configReport) bool { return len(names) > 0 && !slices.Contains(names, r.Name) }), err
}

// useEffectiveValue gives a superseded setting the value that applies, if the setting counts in the topic's unit.
func (r *configReport) useEffectiveValue() {
	synonyms := meta.SynonymsOf(r.Name)
	if r.SupersededBy == "" || synonyms[0].Name != r.Name {
		return
	}
	for _, synonym := range synonyms {
		if winner := r.Synonyms[0]; synonym.Name == winner.Name {
			r.Value, r.Source = new(synonym.InTopicUnit(textOf(winner.Value))), winner.Source
		}
	}
}

// checkSuperseded rejects a change of a broker setting that a synonym would leave without effect. A user who may not
// describe the settings is checked only against the other changes.
func checkSuperseded(ctx context.Context, client *kgo.Client, target configTarget, alterations []kadm.AlterConfig) error {
	var names []string
	for _, change := range alterations {
		if synonyms := meta.SynonymsOf(change.Name); change.Op != kadm.DeleteConfig && synonyms != nil && synonyms[0].Name != change.Name {
			names = append(names, change.Name)
		}
	}
	if target.kind != kmsg.ConfigResourceTypeBroker || len(names) == 0 {
		return nil
	}
	scope := meta.ConfigSourceBrokerDynamic
	if target.name == "" {
		scope = meta.ConfigSourceEveryBroker
	}
	reports, _ := describeResource(ctx, client, target, withSynonyms(names)) // the change itself reports an outage
	configs := map[string]string{}
	for _, r := range reports {
		if brokerConfigSources[r.Source] == scope {
			configs[r.Name] = textOf(r.Value)
		}
	}
	name, winner, found := meta.SupersededChange(configs, configChanges(alterations))
	if !found {
		return nil
	}
	return &failure{exitRefused, fmt.Errorf("%s: %s would have no effect, because %s takes precedence", target, name, winner),
		fmt.Sprintf("nothing was changed; set only %s, or remove it in the same command: --unset %[1]s", winner)}
}
