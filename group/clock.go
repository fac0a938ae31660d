package group

// ClockSet implements coord.Machine: sessions go on for as long as before, and what was noted since this machine took over, by the clock as it
// was, is put right: else a commit of a broker that began before it had the time would be taken for one of long ago, and expire.
func (m *Machine) ClockSet(nowMillis, jumpMillis int64) {
	move := func(millis *int64) bool {
		if *millis < m.loadedMillis || *millis > nowMillis-jumpMillis {
			return false // by another clock
		}
		*millis += jumpMillis
		return true
	}
	for _, g := range m.order {
		g.activity.rebalances, g.activity.losses = nil, nil // of the last hour, which is no hour any more
		g.activity.departures = nil
		if g.classic != nil {
			move(&g.classic.sinceMillis)
			for _, member := range g.classic.members {
				member.joinedMillis += jumpMillis
			}
		}
		if g.streams != nil {
			move(&g.streams.epochMillis)
			move(&g.streams.startedMillis)
		}
		if g.consumer != nil {
			move(&g.consumer.epochMillis)
			for _, member := range g.consumer.order {
				member.joinedMillis += jumpMillis
			}
		}
		for _, t := range g.offsets.topics {
			for i := range t.partitions {
				at := &t.partitions[i]
				if move(&at.commitMillis) {
					at.ageMoved = true
					if at.expireMillis != 0 {
						at.expireMillis += jumpMillis
					}
				}
			}
		}
	}
	for i := range m.first.unwritten {
		move(&m.first.unwritten[i].commitMillis)
	}
	m.timers.shift(jumpMillis)
	m.loadedMillis += jumpMillis
}
