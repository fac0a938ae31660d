package console

import (
	"cmp"
	"regexp"
	"slices"

	"ringlog/broker/mirror"
	"ringlog/meta"
)

// mirrorTopicsMax is how many topics of a mirror its page lists.
const mirrorTopicsMax = 100

type mirrorList struct {
	Mirrors []mirror.Status `json:"mirrors"`
}

// mirrors lists each mirror's failing topics first, and leaves out their partitions.
func (c *Console) mirrors(r *request) (*mirrorList, error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	list := &mirrorList{append([]mirror.Status{}, c.Mirrors(r.ctx)...)}
	for i := range list.Mirrors {
		m := &list.Mirrors[i]
		hideNames(m, r.seesTopic, r.DescribesAll())
		slices.SortStableFunc(m.Topics, func(a, b mirror.TopicStatus) int {
			return cmp.Or(oneIf(b.State.Failing())-oneIf(a.State.Failing()), cmp.Compare(orElse(b.LagRecords, 0), orElse(a.LagRecords, 0)))
		})
		m.Topics = m.Topics[:min(len(m.Topics), mirrorTopicsMax)]
		for j := range m.Topics {
			m.Topics[j].Partitions = nil
		}
	}
	return list, nil
}

// hideNames removes the topics that the user may not describe, and the texts that may name such a topic or a group.
func hideNames(m *mirror.Status, seesTopic func(string) bool, seesAll bool) {
	count := len(m.Topics)
	if m.Topics = slices.DeleteFunc(m.Topics, func(t mirror.TopicStatus) bool { return !seesTopic(t.Name) }); len(m.Topics) < count {
		m.Detail = ""
	}
	if !seesAll {
		m.Notes = []string{}
	}
}

// PatternOf returns the pattern that selects only one topic of a mirror.
func (s *screen) PatternOf(topic string) string { return regexp.QuoteMeta(topic) }

// MirrorPaused reports whether a whole mirror is paused. Its state does not tell while a topic is failing.
func (s *screen) MirrorPaused(name string) bool {
	m, found := s.Request.image.Mirror(name)
	return found && m.Paused && !m.Stopped
}
