package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// copySourcesMax bounds the sources of all topics together.
const copySourcesMax = 200_000

// ErrCopySourcesFull rejects a RecordCopySources.
var ErrCopySourcesFull = errors.New("meta: too many sources of dead letters are recorded; delete unused dead-letter topics")

// copySources belong to one topic of a name.
type copySources struct {
	topic TopicID
	names []string
}

// UntracedSourcePrefix, before the name of a dead-letter topic, stands for the unknown sources of its copies.
// No topic can have such a name.
const UntracedSourcePrefix = "untraced:"

// CopySources returns the names on which a reader of a topic also needs Read. These are its RecordedCopySources. An
// untraced source can be any topic, so one name follows for each class of topics that the ACLs
// can tell apart. The caller must not change the result.
func (i *Image) CopySources(topic string) []string {
	const anyName = "<any topic>"
	recorded, access := i.RecordedCopySources(topic), i.Access()
	if !slices.ContainsFunc(recorded, func(name string) bool { return strings.HasPrefix(name, UntracedSourcePrefix) }) {
		return recorded
	}
	names := append(slices.Clone(recorded), anyName)
	for _, acl := range access.ACLs {
		switch {
		case acl.Resource != ACLTopic:
		case acl.Prefixed:
			names = append(names, acl.Name+anyName)
		default:
			names = append(names, acl.Name)
		}
	}
	return slices.Compact(names)
}

// RecordedCopySources returns the sorted names of the topics whose records brokers have copied into a topic. They are
// names because ACLs are, and they outlive the source. The caller must not change the result.
func (i *Image) RecordedCopySources(topic string) []string {
	sources, found := i.copySources[topic]
	if !found {
		return nil
	}
	if current, exists := i.Topic(topic); exists && current.ID != sources.topic {
		return nil
	}
	return sources.names
}

// RecordCopySources adds to the CopySources of a topic. Its result is an Applied.
type RecordCopySources struct {
	Topic   TopicID
	Sources []string
}

const kindRecordCopySources commandKind = 184

func (RecordCopySources) kind() commandKind { return kindRecordCopySources }

func (command RecordCopySources) apply(c *change) (Result, error) {
	topic, ok := c.next.TopicByID(command.Topic)
	if !ok {
		return nil, fmt.Errorf("%w: no topic has id %s", ErrUnknownTopic, command.Topic)
	}
	sources := slices.Concat(c.next.RecordedCopySources(topic.Name), command.Sources)
	slices.Sort(sources)
	all, count := map[string]copySources{}, 0
	maps.Copy(all, c.next.copySources)
	all[topic.Name] = copySources{topic.ID, slices.Compact(sources)}
	for _, name := range sortedKeys(all) {
		count += len(all[name].names)
	}
	if count > copySourcesMax {
		return nil, ErrCopySourcesFull
	}
	c.next.copySources = all
	return c.applied(), nil
}

// forgetCopySources runs after topics were deleted. It keeps their sources until the next deletion, because a request
// may have found such a topic and not be authorized yet.
func (c *change) forgetCopySources() {
	rest := maps.Clone(c.next.copySources)
	maps.DeleteFunc(rest, func(_ string, sources copySources) bool {
		_, exists := c.next.TopicByID(sources.topic)
		return !exists && !slices.ContainsFunc(c.delta.TopicsDeleted, func(t *Topic) bool { return t.ID == sources.topic })
	})
	if c.next.copySources = nil; len(rest) > 0 {
		c.next.copySources = rest
	}
}

func (command RecordCopySources) encode(e *encoder) {
	e.id(command.Topic)
	encodeList(e, command.Sources, e.text)
}

func decodeRecordCopySources(d *decoder) Command {
	return RecordCopySources{d.id(), decodeList(d, d.text)}
}

func hasCopySources(image *Image) bool { return len(image.copySources) > 0 }

func encodeCopySources(e *encoder, image *Image) {
	encodeList(e, sortedKeys(image.copySources), func(name string) {
		e.text(name)
		e.id(image.copySources[name].topic)
		encodeList(e, image.copySources[name].names, e.text)
	})
}

func decodeCopySources(d *decoder, image *Image) {
	image.copySources = map[string]copySources{}
	for n := d.count(1); n > 0 && d.err == nil; n-- {
		name := d.text()
		image.copySources[name] = copySources{d.id(), decodeList(d, d.text)}
	}
}
