package console

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"ringlog/admin/queueadmin"
	"ringlog/broker"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// settingLinesMax is far above the number of topic settings.
const settingLinesMax = 1000

// settings reads name=value lines, whose values may have units. An empty value restores the default.
func (r *request) settings() (changes []meta.ConfigChange, err error) {
	pairs, err := r.lines("config")
	for _, pair := range pairs {
		if slices.ContainsFunc(changes, func(c meta.ConfigChange) bool { return c.Name == pair[0] }) {
			return nil, invalid("the setting %.128q is repeated", pair[0])
		}
		if len(changes) == settingLinesMax {
			return nil, invalid("config has more than %d lines", settingLinesMax)
		}
		change := meta.ConfigChange{Name: pair[0], Op: meta.ConfigDelete}
		if pair[1] != "" {
			change.Op = meta.ConfigSet
			if change.Value, err = units.EnteredSetting(pair[0], pair[1]); err != nil {
				return nil, invalid("%s: %v", pair[0], err)
			}
		} else if err := checkTopicSetting(pair[0]); err != nil {
			return nil, err
		}
		changes = append(changes, change)
	}
	return changes, err
}

// checkTopicSetting rejects an unknown name. A broker, like Kafka's, would report that it has restored its default.
func checkTopicSetting(name string) error {
	if _, known := meta.TopicConfigKey(name); known {
		return nil
	}
	var names []string
	for _, key := range meta.TopicConfigKeys() {
		names = append(names, key.Name)
	}
	if similar, found := meta.Nearest(name, names); found {
		return invalid("topics have no setting %.128q; the closest name is %s", name, similar)
	}
	return invalid("topics have no setting %.128q", name)
}

func (c *Console) createTopic(r *request) (*outcome, error) {
	name := r.text("topic")
	partitions, badPartitions := r.integer("partitions", -1, 1, meta.PartitionsPerRequestMax)
	replicas, badReplicas := r.integer("replicas", -1, 1, math.MaxInt16)
	settings, badSettings := r.settings()
	if err := cmp.Or(badPartitions, badReplicas, badSettings); err != nil {
		return nil, err
	}
	spec := broker.TopicSpec{Name: name, Partitions: int32(partitions), ReplicationFactor: int16(replicas), Configs: map[string]string{}}
	for _, setting := range settings {
		if setting.Op == meta.ConfigSet {
			spec.Configs[setting.Name] = setting.Value
		}
	}
	created, err := c.operator(r).CreateTopic(r.ctx, spec)
	return r.topicOutcome(name, created, "topic", meta.OpDescribe), err
}

// topicOutcome leads to a page of the topic if the user has the operation that it needs.
func (r *request) topicOutcome(name string, partitions int, page string, op meta.Operation) *outcome {
	result := &outcome{Topic: name, Partitions: partitions, next: link("topics")}
	if r.Allows(op, meta.ACLTopic, name) {
		result.next = link(page, "topic", name)
	}
	return result
}

// alterTopic changes settings, adds partitions, or both.
func (c *Console) alterTopic(r *request) (*outcome, error) {
	name, badName := r.topicName()
	count, badCount := r.integer("partitions", 0, 1, math.MaxInt32)
	settings, badSettings := r.settings()
	if err := cmp.Or(badName, badCount, badSettings); err != nil {
		return nil, err
	}
	if count == 0 && len(settings) == 0 {
		return nil, invalid("give a partition count or a setting to change")
	}
	partitions, err := c.operator(r).AlterTopic(r.ctx, name, int32(count), settings)
	if count > 0 {
		return r.topicOutcome(name, partitions, "topic", meta.OpDescribe), err
	}
	return r.topicOutcome(name, partitions, "topic-config", meta.OpDescribeConfigs), err
}

// DeletionWarning says which queues have jobs in the topic of the form or write their dead letters to it, or is empty.
func (r *request) DeletionWarning() string {
	topic := r.text("topic")
	if topic == "" || !r.seesTopic(topic) {
		return ""
	}
	var queues []string
	for _, group := range r.image.GroupsWithConfigs() {
		if strings.TrimSpace(group.Configs[meta.ShareDeadLetterTopic.Name]) == topic && r.seesGroup(group.Group) {
			queues = append(queues, group.Group)
		}
	}
	return strings.TrimSpace(r.console.jobsIn(r, topic).Warning(topic) + " " + queueadmin.LetterTopicWarning(topic, queues))
}

// deleteTopic stops once if the form, in its field warned, says that it has shown the warning of another topic.
func (c *Console) deleteTopic(r *request) (*outcome, error) {
	name, err := r.topicName()
	if err == nil && r.text("confirm") != name { // checked first, so that the audit log has no deletion that was not meant
		err = invalid("to confirm, enter the topic's name again")
	}
	if err == nil && r.form.Has("warned") && r.text("warned") != name && r.DeletionWarning() != "" {
		err = conflict("nothing was deleted. Read the warning below, and confirm again")
	}
	if err == nil {
		err = c.operator(r).DeleteTopic(r.ctx, name)
	}
	return &outcome{Topic: name, next: link("topics")}, err
}

// withSettings adds the lines of the parameter config. Without unset, those with an empty value are left out.
func (l commandLine) withSettings(r *request, set, unset string) commandLine {
	pairs, _ := r.lines("config") // the change reports a malformed line
	for _, pair := range pairs {
		l = l.when(pair[1] != "", set, pair[0]+"="+pair[1]).when(pair[1] == "" && unset != "", unset, pair[0])
	}
	return l
}

func createTopicCommand(r *request) commandLine {
	return cli("topic", "create").option("--partitions", r.text("partitions")).option("--replication-factor", r.text("replicas")).
		withSettings(r, "--set", "").operands(cmp.Or(r.text("topic"), "TOPIC"))
}

func alterTopicCommand(r *request) commandLine {
	return cli("topic", "alter").when(r.text("partitions") != "", "--partitions", r.text("partitions"), "--yes").
		withSettings(r, "--set", "--unset").operands(cmp.Or(r.text("topic"), "TOPIC"))
}

func deleteTopicCommand(r *request) commandLine {
	return cli("topic", "delete").operands(cmp.Or(r.text("topic"), "TOPIC"))
}
