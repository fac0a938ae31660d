package group

import (
	"ringlog/group/streams"
	"ringlog/meta"
)

func (m *Machine) partitionCount(name string) int32 {
	if topic, ok := m.image.Topic(name); ok {
		return int32(len(topic.Partitions))
	}
	return 0
}

func (g *streamsGroup) setTopology(topology *streams.Topology) {
	g.topology, g.topologyBytes, g.topics = topology, topology.Size(), topology.Topics()
	g.readers, g.imageIndex = map[string]string{}, 0
	for _, sub := range topology.Subtopologies {
		for _, topic := range sub.Inputs() {
			g.readers[topic] = sub.ID
		}
	}
}

// resolve applies the topology to the current topics.
func (g *streamsGroup) resolve() {
	image := g.machine.image
	if g.topology == nil || g.imageIndex == image.Index {
		return
	}
	var v flexible
	for _, name := range g.topics {
		if topic, ok := image.Topic(name); ok {
			v.bytes = append(v.bytes, topic.ID[:]...)
			v.count(len(topic.Partitions))
		}
	}
	if hash := v.hash(); g.imageIndex == 0 || hash != g.topicsHash {
		g.machine.touch(g.group)
		g.resolved, _ = streams.Resolve(*g.topology, g.machine.partitionCount) // the status repeats the error
		g.topicsHash, g.taskCount = hash, 0
		for _, sub := range g.resolved.Subtopologies {
			g.taskCount += int(sub.Tasks)
		}
	}
	g.imageIndex = image.Index
}

// refresh raises the epoch if members, topics or settings have changed.
func (g *streamsGroup) refresh(c call, member *streamsMember, why Cause) {
	g.resolve()
	var v flexible
	v.int64(g.setting(meta.StreamsStandbyReplicas))
	v.texts(g.rackTags())
	hash := v.hash() + g.membersHash + g.topicsHash
	if hash == g.inputsHash {
		return
	}
	if len(g.resolved.Create) > 0 && len(g.active) > 0 {
		c.effects.Event("internal topic of a running streams group was deleted and will be recreated empty", "group", g.group.id, "topic", g.resolved.Create[0].Name)
	}
	g.epoch, g.inputsHash, g.epochMillis = g.epoch+1, hash, c.nowMillis
	trigger := Rebalance{Cause: why}
	if why != CauseMetadataChanged {
		trigger.MemberID, trigger.InstanceID, trigger.ClientID = member.id, member.InstanceID, member.ClientID
	}
	g.history.add(g.group.noteEpoch(c, trigger, g.epoch, len(g.order)))
	if g.isEmpty() {
		g.reservedTasks = 0
	}
	g.store(c)
}

// maybeAssign computes the target if it is outdated, or returns what delays it.
func (g *streamsGroup) maybeAssign(c call) (delay string) {
	within := func(sinceMillis int64, key *meta.ConfigKey) bool {
		return sinceMillis <= c.nowMillis && c.nowMillis < sinceMillis+g.setting(key)
	}
	switch {
	case g.epoch == g.assignmentEpoch:
		return ""
	case within(g.startedMillis, meta.StreamsInitialDelay):
		return meta.StreamsInitialDelay.Name
	case within(g.assignedMillis, meta.StreamsAssignmentInterval):
		return meta.StreamsAssignmentInterval.Name
	case c.full && g.reservedTasks == 0: // a running application keeps rebalancing
		return "memory: ringlog.groups.bytes is used up"
	}
	g.reservedTasks = 0
	members, tags := make([]streams.Member, len(g.order)), g.rackTags()
	for i, member := range g.order {
		var local []streams.Task // state on disk, also from before a restart
		for _, reported := range member.offsets {
			local = append(local, reported.Task)
		}
		members[i] = streams.Member{ID: member.id, Process: member.ProcessID, Active: member.target.Active, Standby: member.target.Standby}
		if member.target.count() == 0 {
			members[i].Standby = streams.NewTasks(local...)
		}
		members[i].Zone, _ = member.zone(tags)
	}
	for i, assignment := range streams.Assign(g.resolved, members, int(g.setting(meta.StreamsStandbyReplicas))) {
		g.reservedTasks += StreamsTasks(assignment).count()
		if member, target := g.order[i], StreamsTasks(assignment); !member.target.equal(target) {
			member.target = target
			g.storeMember(c, member)
		}
	}
	g.assignmentEpoch, g.assignedMillis = g.epoch, c.nowMillis
	g.store(c) // last, so that a partly stored target is computed again
	return ""
}
