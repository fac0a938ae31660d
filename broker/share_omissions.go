package broker

import (
	"ringlog/internal/deadletter"
)

// omissionCauses are shown to clients, so they name no principal and no topic.
var omissionCauses = map[deadletter.Omission]string{
	deadletter.OmittedAccess:     "a reader of the dead-letter topic may not read the source topic; allow both or neither",
	deadletter.OmittedSize:       "the record is too large for the dead-letter topic; give it the source's max.message.bytes, max.decompressed.message.bytes and compression.type, and its brokers enough memory",
	deadletter.OmittedUnreadable: "the record was removed or is corrupt",
}

// reportOmissions counts and logs the incomplete letters of a committed batch. denial is the result of checkCopy.
func (p *sharePartition) reportOmissions(o *deadletter.Options, omitted map[deadletter.Omission]int, denial error) {
	for omission, count := range omitted {
		if o.Copies {
			p.group.shares.omittedCopies.Add(int64(count))
		}
		cause := omissionCauses[omission]
		if denial != nil {
			cause += ": " + denial.Error()
		}
		p.broker.limitedLogger.Warn("dead letters were written without their content",
			"group", o.Group, "topic", o.Topic, "dead_letter_topic", o.Target.Name, "records", count, "reason", cause)
	}
}

// withCopyWarnings sets DeadLetterWarning in sorted partitions.
func (b *Broker) withCopyWarnings(groupID string, partitions []QueuePartition) []QueuePartition {
	config := b.Defaults().ShareGroup(b.Image().GroupConfigs(groupID))
	if !config.DeadLetterCopy || config.DeadLetterTopic == "" {
		return partitions
	}
	target, _ := b.Topic([]byte(config.DeadLetterTopic))
	for i, p := range partitions {
		switch source, err := b.TopicByID(p.TopicID); {
		case err != nil, i > 0 && partitions[i-1].TopicID == p.TopicID:
		case b.checkCopy(p.Topic, config.DeadLetterTopic) != nil:
			partitions[i].DeadLetterWarning = "dead letters get no copy: " + omissionCauses[deadletter.OmittedAccess]
		case target != nil && target.Config.MessageBytesMax < source.Config.MessageBytesMax:
			partitions[i].DeadLetterWarning = "dead letters of large records get no copy: raise max.message.bytes of the dead-letter topic to that of the source topic"
		}
	}
	return partitions
}
