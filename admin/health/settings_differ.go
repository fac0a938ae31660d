package health

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/meta"
)

// Overrides returns the value of Broker.Overrides.
func Overrides(defaults *meta.Defaults) (names []string) {
	for _, key := range meta.BrokerConfigKeys() {
		if defaults.DescribeBroker(key).Source == meta.ConfigSourceBrokerDynamic {
			names = append(names, key.Name)
		}
	}
	return names
}

func settingsDiffer(f *Facts) (problems []Problem) {
	for _, setting := range f.DifferingSettings() {
		problems = append(problems, Problem{Summary: "brokers differ: " + setting.String(),
			Remedy: "Unless a rolling change is under way, " + f.settingRemedy(brokerNames(setting.Name))})
	}
	return problems
}

// brokerNames returns the broker settings that decide a DifferingSetting, the strongest first.
func brokerNames(setting string) (names []string) {
	key, known := meta.TopicConfigKey(setting)
	if !known || len(key.Synonyms) == 0 {
		return []string{setting}
	}
	for _, synonym := range key.Synonyms {
		names = append(names, synonym.Name)
	}
	return names
}

// settingRemedy follows the order of precedence: a broker's dynamic value, the cluster's, and the broker's file.
func (f *Facts) settingRemedy(names []string) string {
	var command string
	var others []string
	for _, b := range f.Brokers {
		own := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(b.Overrides, name) })
		switch {
		case len(own) == 0:
		case command == "":
			command = fmt.Sprintf("`ringlog config set broker %d --unset %s`", b.ID, strings.Join(own, " --unset "))
		default:
			others = append(others, fmt.Sprint(b.ID))
		}
	}
	if command != "" {
		return "remove the broker's own value, which overrides the cluster's, with " + command +
			when(len(others) > 0, ", and likewise on broker %s", strings.Join(others, ", ")) + "."
	}
	if key, known := meta.BrokerConfigKey(names[0]); known && key.Dynamic {
		return fmt.Sprintf("set one value in every broker's file or with `ringlog config set broker all %s=VALUE`.", names[0])
	}
	return fmt.Sprintf("set one value in every broker's file, and restart those that change; `ringlog config get broker ID %s` shows a broker's value.", names[0])
}

// levelOf returns the operand of `config set broker` at which a change of some settings takes effect on the broker.
func (b *Broker) levelOf(names ...string) string {
	if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(b.Overrides, name) }) {
		return fmt.Sprint(b.ID)
	}
	return "all"
}
