package group

import (
	"maps"
	"slices"

	"ringlog/group/share"
	"ringlog/meta"
)

// shareTopic is what a share group remembers about a topic name. Another topic of that name was created after the group
// began to use the name, so all its records are jobs, whatever share.auto.offset.reset says.
type shareTopic struct {
	// id is the topic in which the group last had a position, or else the one that it subscribed to. It is zero if that
	// did not exist.
	id meta.TopicID
	// unusedSinceMillis is when expiry found neither a topic nor a subscriber, or 0. It is not stored.
	unusedSinceMillis int64
}

const shareTopicHeldBytes = 96

func (g *shareGroup) putTopic(name string, t shareTopic) {
	g.removeTopic(name)
	g.known[name] = t
	g.heldBytes += shareTopicHeldBytes + len(name)
}

func (g *shareGroup) removeTopic(name string) {
	g.machine.touch(g.group)
	if _, found := g.known[name]; found {
		delete(g.known, name)
		g.heldBytes -= shareTopicHeldBytes + len(name)
	}
}

func (g *shareGroup) rememberTopic(c call, name string, id meta.TopicID) {
	if before, found := g.known[name]; found && before.id == id {
		return
	}
	g.putTopic(name, shareTopic{id: id})
	c.store(shareTopicKey(g.group.id, name), encodeShareTopic(id))
}

func (g *shareGroup) forgetTopic(c call, name string) {
	if _, found := g.known[name]; found {
		c.store(shareTopicKey(g.group.id, name), nil)
	}
	g.removeTopic(name)
}

func (g *shareGroup) knownNames() []string { return slices.Sorted(maps.Keys(g.known)) }

func (g *shareGroup) hasStateIn(topic meta.TopicID) bool {
	at, _ := g.findState(topic, 0)
	return at < len(g.states) && g.states[at].Topic == topic
}

// rememberPosition notes that the group has a state in a topic.
func (g *shareGroup) rememberPosition(c call, id meta.TopicID) {
	if topic, ok := g.machine.image.TopicByID(id); ok {
		g.rememberTopic(c, topic.Name, id)
	}
}

// currentID returns the id of the topic with that name, or zero.
func (g *shareGroup) currentID(name string) (id meta.TopicID) {
	if topic, ok := g.machine.image.Topic(name); ok {
		id = topic.ID
	}
	return id
}

// trackTopics remembers the names with a position or a subscriber. Of the others, it keeps those whose topic was
// deleted or created since.
func (g *shareGroup) trackTopics(c call) {
	for i, s := range g.states {
		if i == 0 || g.states[i-1].Topic != s.Topic {
			g.rememberPosition(c, s.Topic)
		}
	}
	for _, name := range g.topics() {
		if _, found := g.known[name]; !found && len(name) <= storedTextBytesMax {
			var id meta.TopicID
			if g.namesLostMillis == 0 {
				id = g.currentID(name)
			}
			g.rememberTopic(c, name, id)
		}
	}
	for _, name := range g.knownNames() {
		if id := g.known[name].id; id != g.currentID(name) || g.subscribes(name) || g.hasStateIn(id) {
			g.rememberTopic(c, name, id)
		} else {
			g.forgetTopic(c, name)
		}
	}
}

// expireTopics forgets the names that have had neither a topic nor a subscriber for offsets.retention.minutes. It
// reports whether the group still has a name or a position.
func (g *shareGroup) expireTopics(c call) (inUse bool) {
	g.trackTopics(c)
	for _, name := range g.knownNames() {
		t := g.known[name]
		switch {
		case g.currentID(name) != meta.TopicID{} || g.subscribes(name) || g.machine.expiryPaused:
			t.unusedSinceMillis = 0
		case t.unusedSinceMillis == 0:
			t.unusedSinceMillis = c.nowMillis
		case c.nowMillis-t.unusedSinceMillis >= g.machine.config.OffsetsRetentionMillis:
			g.forgetTopic(c, name)
			continue
		}
		g.known[name] = t
	}
	if !g.machine.expiryPaused && c.nowMillis-g.namesLostMillis >= g.machine.config.OffsetsRetentionMillis {
		g.namesLostMillis = 0
	}
	g.dropDeletedTopics(c)
	return len(g.known)+len(g.states) > 0
}

// predates reports whether the group used the name of a topic before that was created.
func (g *shareGroup) predates(topic *meta.Topic) bool {
	t, found := g.known[topic.Name]
	return found && t.id != topic.ID
}

// unread returns the initial states of the partitions that will start at offset 0 and have no state yet.
func (g *shareGroup) unread() (states []ShareState) {
	initial, _ := share.New(0, -1).Snapshot()
	for _, name := range g.knownNames() {
		topic, exists := g.machine.image.Topic(name)
		for i := 0; exists && i < len(topic.Partitions); i++ {
			if s, found := g.stateOf(topic, int32(i)); !found && s.Partition >= s.firstPartitions {
				states = append(states, ShareState{Topic: s.Topic, Partition: s.Partition, Snapshot: initial})
			}
		}
	}
	return states
}
