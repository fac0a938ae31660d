package group

import "slices"

const (
	// expiryWarnTenths is after how many tenths of their retention operators are told that offsets will expire.
	expiryWarnTenths = 8
	// tombstonesPerStepMax is about how many offsets one step removes when nobody waits for it; the rest follows in the next, so that
	// commits of other groups are not held up by a batch of megabytes.
	tombstonesPerStepMax = 1000
)

// PauseExpiry implements coord.Machine.
func (m *Machine) PauseExpiry(paused bool) { m.expiryPaused = paused }

// maybeScheduleExpiry sets the timer that looks for expired offsets.
func (m *Machine) maybeScheduleExpiry(nowMillis int64) {
	m.timers.arm(&m.expiry, nowMillis+m.config.OffsetsCheckIntervalMillis)
}

// expireOffsets removes the offsets that nobody has used for offsets.retention.minutes. A group with
// members keeps those of all topics that they are subscribed to, however old (KIP-211); the
// clock of an empty group starts when its last member left. By default, most such offsets stay as overdue: see overdue.go.
func (m *Machine) expireOffsets(c call) {
	before, visits := len(c.effects.Records), 0
	at, _ := slices.BinarySearchFunc(m.order, m.expiryFrom, compareGroupID)
	next := m.order[at:min(len(m.order), at+visitsPerStepMax+1)]
	for _, g := range slices.Clone(next) { // a copy: a group may be removed
		if visits >= visitsPerStepMax || len(c.effects.Records)-before >= tombstonesPerStepMax {
			m.expiryFrom = g.id
			m.timers.arm(&m.expiry, c.nowMillis+1)
			return
		}
		visits += 1 + g.offsets.count()
		g.shrinkIfAbandoned(c.nowMillis)
		m.expireOffsetsOf(c, g)
		m.measureOverdue(c.nowMillis, g)
	}
	if !m.expiryPaused && m.expireTransactions(c) {
		m.timers.arm(&m.expiry, c.nowMillis+1)
		return
	}
	m.expiryFrom = ""
	m.maybeScheduleExpiry(c.nowMillis)
}

func (m *Machine) expireOffsetsOf(c call, g *group) {
	if g.share != nil && g.share.expireTopics(c) {
		return // as in Kafka, the positions of a share group do not expire
	}
	sinceMillis := int64(0) // what the commit time is raised to
	if members := g.membership(); members != nil {
		sinceMillis = members.emptySinceMillis()
	}
	empty := g.isEmpty()
	retentionMillis := m.config.OffsetsRetentionMillis
	last := int64(0) // when the last offset expires
	for _, t := range slices.Clone(g.offsets.topics) {
		if !empty && !g.mayDeleteOffsets(t.topic) {
			continue
		}
		for i := len(t.partitions) - 1; i >= 0; i-- {
			at := t.partitions[i]
			usedMillis := at.commitMillis
			if empty {
				usedMillis = max(usedMillis, sinceMillis) // an operator may have set it since
			}
			expireMillis := usedMillis + retentionMillis
			if at.expireMillis != 0 {
				expireMillis = at.expireMillis
			}
			last = max(last, expireMillis)
			if c.nowMillis < expireMillis || m.expiryPaused || m.keepsOverdue(t, &at) {
				if at.ageMoved {
					t.partitions[i].ageMoved = false
					c.effects.Append(offsetRecord(g.id, t.topic, t.id, &at))
				}
				continue
			}
			m.unsetOffset(g, t.topic, at.partition)
			c.effects.Append(offsetTombstone(g.id, t.topic, at.partition, c.nowMillis))
		}
	}
	m.warnOfExpiry(c, g, last)
	if empty && len(g.offsets.topics) == 0 {
		m.deleteGroup(c, g)
	}
}

// mayDeleteOffsets says whether nobody in the group, which has members, needs its offsets for a topic. What those read who are still
// joining a classic group is known when all have: they may have been away a moment, and have had nothing to commit for long.
func (g *group) mayDeleteOffsets(topic string) bool {
	if g.classic != nil && g.classic.state != stateStable {
		return false
	}
	members := g.membership()
	return members == nil || members.checkOffsetDelete() == nil && !members.subscribes(topic)
}

// warnOfExpiry tells operators once that a group without members is about to lose its offsets.
func (m *Machine) warnOfExpiry(c call, g *group, lastMillis int64) {
	retentionMillis := m.config.OffsetsRetentionMillis
	if !g.isEmpty() || len(g.offsets.topics) == 0 {
		g.offsets.warned = false
		return
	}
	remainingMillis := lastMillis - c.nowMillis
	if m.config.KeepOverdue || m.expiryPaused || g.offsets.warned || remainingMillis > retentionMillis/10*(10-expiryWarnTenths) {
		return
	}
	g.offsets.warned = true
	c.effects.Event("committed offsets of a group without members will expire", "group", g.id,
		"topics", len(g.offsets.topics), "remaining_ms", remainingMillis, "setting", "offsets.retention.minutes")
	c.effects.Events[len(c.effects.Events)-1].Routine = true
}
