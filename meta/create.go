package meta

import "fmt"

// CheckTopics sorts out, before command is proposed, which of its topics could
// be created on image now: those are in accepted, in their order; the others are in
// refused with their errors, in the order in which Kafka looks for faults. It is
// the one place where configurations are checked. A validate-only request ends here;
// that a topic of the same name is created in between is found again by Apply.
func (i *Image) CheckTopics(command CreateTopics) (accepted CreateTopics, refused []TopicResult) {
	tooMany := CheckPartitionTotal(command.partitions())
	names := make(map[string]int, len(command.Topics))
	for n := range command.Topics {
		names[command.Topics[n].Name]++
	}
	c := &change{next: &Image{}}
	*c.next = *i
	placing := c.newPlacement()
	for n := range command.Topics {
		topic := &command.Topics[n]
		var err error
		switch {
		case names[topic.Name] > 1:
			err = fmt.Errorf("%w: topic %q is named twice", ErrInvalidRequest, topic.Name)
		case tooMany != nil:
			err = tooMany
		default:
			err = i.checkTopic(placing, topic)
		}
		if err != nil {
			refused = append(refused, TopicResult{Name: topic.Name, Err: err})
			continue
		}
		accepted.Topics = append(accepted.Topics, *topic)
	}
	return accepted, refused
}

func (i *Image) checkTopic(placing *placement, topic *NewTopic) error {
	if err := i.checkNewName(topic.Name); err != nil {
		return err
	}
	if err := CheckTopicConfigs(withoutIntendedFactor(topic.Configs)); err != nil {
		return err
	}
	if err := i.requireTopicFeatures(topic.Configs); err != nil {
		return err
	}
	_, err := placing.place(topic)
	return err
}

// requireTopicFeatures rejects the first setting whose feature the image does not allow.
func (i *Image) requireTopicFeatures(configs map[string]string) error {
	for _, name := range sortedKeys(configs) {
		key, known := topicConfigs.lookup(name)
		if !known {
			continue
		}
		if err := i.RequireFeature(key.feature); err != nil {
			return err
		}
	}
	return nil
}

// checkNewName says why a topic of that name cannot be created on i, or nil.
func (i *Image) checkNewName(name string) error {
	if err := CheckTopicName(name); err != nil {
		return err
	}
	if other, there := i.collisions.get(collisionName(name)); there {
		if other == name {
			return fmt.Errorf("%w: %s", ErrTopicExists, name)
		}
		return fmt.Errorf("%w: %q collides with topic %q, as '.' and '_' are the same in metric names", ErrInvalidTopicName, name, other)
	}
	return nil
}

func (c *change) createTopics(command CreateTopics) (Result, error) {
	if err := CheckPartitionTotal(command.partitions()); err != nil {
		return nil, err
	}
	byName, byID, collisions := c.next.topicsByName.edit(), c.next.topicsByID.edit(), c.next.collisions.edit()
	// The edited indexes are read by the checks too, so that a name taken by an
	// earlier topic of this command is found.
	c.next.topicsByName, c.next.topicsByID, c.next.collisions = byName.next, byID.next, collisions.next
	placing := c.newPlacement()
	results := make([]TopicResult, len(command.Topics))
	for n := range command.Topics {
		results[n].Name, results[n].ID = command.Topics[n].Name, command.Topics[n].ID
		topic, err := c.newTopic(placing, &command.Topics[n])
		if err != nil {
			results[n].Err = err
			continue
		}
		results[n].Topic = topic
		byName.put(topic.Name, topic)
		byID.put(string(topic.ID[:]), topic)
		collisions.put(collisionName(topic.Name), topic.Name)
		c.next.partitions += len(topic.Partitions)
		c.delta.TopicsCreated = append(c.delta.TopicsCreated, topic)
	}
	c.next.placements, c.next.replicas = placing.next, placing.held
	c.next.topics = withAll(c.next.topics, c.delta.TopicsCreated, compareTopics)
	return CreateTopicsResult{Index: c.next.Index, Topics: results}, nil
}

// newTopic checks one topic and builds it.
func (c *change) newTopic(placing *placement, command *NewTopic) (*Topic, error) {
	if err := c.next.checkNewName(command.Name); err != nil {
		return nil, err
	}
	if other, there := c.next.TopicByID(command.ID); there || command.ID.IsZero() {
		if !there {
			return nil, fmt.Errorf("%w: topic %q has no id", ErrInvalidRequest, command.Name)
		}
		return nil, fmt.Errorf("%w: id %s of topic %q belongs to %q", ErrInvalidRequest, command.ID, command.Name, other.Name)
	}
	replicas, err := placing.place(command)
	if err != nil {
		return nil, err
	}
	topic := &Topic{Name: command.Name, ID: command.ID, Configs: command.Configs, Internal: command.Internal,
		Partitions: make([]Partition, len(command.LogIDs))}
	for n := range topic.Partitions {
		topic.Partitions[n] = c.next.newPartition(topic, n, command.LogIDs[n], replicas[n])
	}
	return topic, nil
}
