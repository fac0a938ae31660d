package meta

import (
	"crypto/rand"
	"errors"
	"testing"
)

func TestTopicSettingNeedsItsFeature(t *testing.T) {
	const name, synonym = "retention.bytes", "log.retention.bytes"
	key, _ := TopicConfigKey(name)
	key.feature = FeatureHoldRetention
	t.Cleanup(func() { key.feature = FeatureBase })
	if got, _ := newConfigTable(synonymConfigs()).lookup(synonym); got.feature != key.feature {
		t.Errorf("%s needs feature %s, want %s", synonym, got.feature, key.feature)
	}

	newTopic := func(topic string, configs map[string]string) CreateTopics {
		spec := NewTopic{Name: topic, ReplicationFactor: 1, Configs: configs}
		if err := spec.Draw(rand.Reader, 1); err != nil {
			t.Fatal(err)
		}
		return CreateTopics{Topics: []NewTopic{spec}}
	}
	existing := newTopic("existing", nil)
	old := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, StartBroker{ID: 1}, existing)
	finalized := applyAll(t, old, RaiseLevel{Level: key.feature.Level()})
	alter := func(image *Image, change ConfigChange) error {
		return image.CheckAlteration(&ConfigAlteration{Scope: ConfigOfTopic, Topic: existing.Topics[0].ID, Changes: []ConfigChange{change}})
	}
	for image, want := range map[*Image]error{old: ErrNotFinalized, finalized: nil} {
		var createErr error
		if _, rejected := image.CheckTopics(newTopic("new", map[string]string{name: "1"})); rejected != nil {
			createErr = rejected[0].Err
		}
		alterErr := alter(image, ConfigChange{Name: name, Value: "1"})
		if !errors.Is(createErr, want) || !errors.Is(alterErr, want) {
			t.Errorf("level %d: create: %v; alter: %v; want %v", image.Level(), createErr, alterErr, want)
		}
		if err := alter(image, ConfigChange{Name: name, Op: ConfigDelete}); err != nil {
			t.Errorf("level %d: delete: %v", image.Level(), err)
		}
	}
}
