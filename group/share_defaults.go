package group

import "ringlog/meta"

// The first worker of a queue decides its meta.QueueDefaults. The choice is in the group's record, so it is stored with
// that worker's join and deleted with the group. Leaders get it when they load a share-partition.

// newQueueDefaults returns the defaults of a queue that a reset or a join creates now.
func (m *Machine) newQueueDefaults() meta.QueueDefaults {
	if m.image.Finalized(meta.FeatureQueueDefaults) {
		return meta.QueueDefaultsUndecided
	}
	return meta.QueueDefaultsKafka
}

// decideDefaults runs when a worker joins. The caller stores the group's record.
func (g *shareGroup) decideDefaults(c call, r *ShareHeartbeat) {
	if g.defaults != meta.QueueDefaultsUndecided {
		return
	}
	if !r.RinglogWorker {
		g.defaults = meta.QueueDefaultsKafka
		return
	}
	g.defaults = meta.QueueDefaultsRinglog
	if r.StartAtEnd {
		g.defaults = meta.QueueDefaultsRinglogLatest
	}
	for _, s := range g.states {
		if s.Token != 0 { // a re-drive has made a leader load it, which must now load it again
			fenced := *s
			fenced.Token = 0
			g.storeState(c, fenced)
		}
	}
}

// GetQueueDefaults asks for the defaults of a share group. Its answer is a meta.QueueDefaults, which is Kafka's for
// any other id.
type GetQueueDefaults struct{ GroupID string }

func (r *GetQueueDefaults) step(m *Machine, c call) {
	defaults := meta.QueueDefaultsKafka
	if g, err := m.shareGroupOf(r.GroupID); err == nil {
		defaults = g.defaults
	}
	c.answer(defaults)
}
