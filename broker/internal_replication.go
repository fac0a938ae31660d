package broker

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

const (
	minISRSetting            = "min.insync.replicas"
	transactionMinISRSetting = "transaction.state.log.min.isr"
	// derivedMinISR is stored on an internal topic with the min.insync.replicas that a broker gave it. If the two
	// differ, an operator has changed the topic, and brokers leave it alone.
	derivedMinISR = "ringlog.derived.min.insync.replicas"
	// clusterMinISR is the default min.insync.replicas of a cluster.
	clusterMinISR = 2
	// alignInterval is the least time between the controller's comparisons of the internal topics with its settings.
	alignInterval = 500 * time.Millisecond
)

// internalMinISR returns the min.insync.replicas that an internal topic needs, or "" if it follows the brokers' default.
func (b *Broker) internalMinISR(image *meta.Image, name string, replicas int) string {
	switch {
	case name == meta.TransactionsTopic && isSet(b.options.Defaults, transactionMinISRSetting):
		return node.ConfigText(b.options.Defaults, transactionMinISRSetting)
	case name == meta.OffsetsTopic && replicas == 2 && !b.minISRChosen(image):
		return "1" // Kafka's default; with 2, groups would stop whenever one broker does
	}
	return ""
}

// isSet reports whether a setting of the broker has another source than its default.
func isSet(d *meta.Defaults, setting string) bool {
	key, _ := meta.BrokerConfigKey(setting)
	return d.DescribeBroker(key).Source != meta.ConfigSourceDefault
}

// minISRChosen reports whether an operator has set min.insync.replicas for any broker.
func (b *Broker) minISRChosen(image *meta.Image) bool {
	dynamic := func(id int32) bool { return image.BrokerConfigs(id)[minISRSetting] != "" }
	return b.options.MinISRChosen || b.Defaults().Inherited(minISRSetting) != "" || dynamic(meta.EveryBroker) ||
		slices.ContainsFunc(image.Brokers(), func(other *meta.Broker) bool { return other.MinISR > clusterMinISR || dynamic(other.ID) })
}

// minISRChanges returns what gives a topic the wanted minimum, unless it has it or an operator has chosen another.
func minISRChanges(configs map[string]string, want string) []meta.ConfigChange {
	if have := configs[minISRSetting]; have != configs[derivedMinISR] || have == want {
		return nil
	}
	op := meta.ConfigSet
	if want == "" {
		op = meta.ConfigDelete
	}
	return []meta.ConfigChange{{Name: minISRSetting, Op: op, Value: want}, {Name: derivedMinISR, Op: op, Value: want}}
}

// establishedReplicas is the largest replica count among a topic's partitions, without unfinished reassignments.
func establishedReplicas(topic *meta.Topic) (replicas int) {
	for i := range topic.Partitions {
		replicas = max(replicas, len(topic.Partitions[i].Established()))
	}
	return replicas
}

// internalTopicState is what the warnings about an internal topic depend on.
type internalTopicState struct{ replicas, wantedReplicas, minISR int }

// AlignInternalTopics runs on a member of a cluster until stop is closed. While this is the lead broker, it keeps
// the min.insync.replicas of the internal topics in line with its settings and their replica counts. That covers
// topics from older releases, changed settings and reassignments. It also grows all topics to their intended factors.
func (b *Broker) AlignInternalTopics(stop <-chan struct{}) {
	reported := map[string]internalTopicState{}
	for {
		select {
		case <-stop:
			return
		case <-time.After(alignInterval):
		}
		image, replaced := b.WatchImage()
		aligned := image.LeadBroker() != b.options.NodeID || !b.growReplicas(image)
		for _, name := range slices.Sorted(maps.Keys(internalTopicSettings)) {
			topic, ok := image.Topic(name)
			if !ok || image.LeadBroker() != b.options.NodeID {
				continue
			}
			state := internalTopicState{establishedReplicas(topic), int(b.internalReplicationFactor(internalTopicSettings[name] + "replication.factor")), int(image.MinISR(topic))}
			if changes := minISRChanges(topic.Configs, b.internalMinISR(image, name, state.replicas)); changes != nil {
				b.alterInternalTopic(b.closing, topic, changes)
				aligned = false
			} else if reported[name] != state {
				reported[name] = state
				b.warnAboutInternalTopic(topic, state)
			}
		}
		if aligned {
			select {
			case <-stop:
			case <-replaced:
			}
		}
	}
}

func (b *Broker) alterInternalTopic(ctx context.Context, topic *meta.Topic, changes []meta.ConfigChange) {
	result, err := b.options.Controller.Propose(ctx, meta.AlterConfigs{Resources: []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: topic.ID, Changes: changes}}})
	if err == nil {
		err = result.(meta.AlterConfigsResult).Resources[0].Err
	}
	if err != nil {
		b.node.LimitedLogger.Warn("cannot change min.insync.replicas of an internal topic; retrying", "topic", topic.Name, "error", err)
		return
	}
	b.log.Info("changed min.insync.replicas of an internal topic", "topic", topic.Name, "value", changes[0].Value)
}

func (b *Broker) warnAboutInternalTopic(topic *meta.Topic, s internalTopicState) {
	setting := internalTopicSettings[topic.Name] + "replication.factor"
	if max(s.replicas, topic.IntendedFactor()) < s.wantedReplicas || s.replicas > s.wantedReplicas && isSet(b.options.Defaults, setting) {
		b.log.Warn("the replication factor setting does not apply to an existing internal topic; change it with ringlog cluster balance --replication-factor",
			"topic", topic.Name, "replicas", s.replicas, "setting", setting, "wanted", s.wantedReplicas)
	}
	if isSet(b.options.Defaults, transactionMinISRSetting) && topic.Name == meta.TransactionsTopic && strconv.Itoa(s.minISR) != node.ConfigText(b.options.Defaults, transactionMinISRSetting) {
		b.log.Warn("transaction.state.log.min.isr does not apply, because min.insync.replicas was changed on the topic", "topic", topic.Name, "min_insync_replicas", s.minISR)
	}
	switch {
	case s.replicas == 1:
	case s.minISR >= s.replicas:
		b.log.Warn("an internal topic needs all its replicas in sync: groups or transactions stop while one broker is down",
			"topic", topic.Name, "replicas", s.replicas, "min_insync_replicas", s.minISR)
	case s.minISR == 1:
		b.log.Warn("an internal topic accepts writes with one replica in sync: a lost disk can then lose commits",
			"topic", topic.Name, "replicas", s.replicas, "min_insync_replicas", s.minISR)
	}
}
