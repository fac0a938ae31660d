package group

import (
	"slices"
	"strings"
)

// The types of groups (KIP-848).
const (
	TypeClassic  = "classic"
	TypeConsumer = "consumer"
)

// List asks for the groups of a machine. Filters compare without regard to case; an empty one lets all pass.
type List struct {
	States []string // KIP-518
	Types  []string // KIP-848
}

// Listed answers List.
type Listed struct{ Groups []ListedGroup }

// ListedGroup is one group.
type ListedGroup struct {
	GroupID      string
	ProtocolType string
	State        string
	Type         string
}

func (r *List) step(m *Machine, c call) {
	listed := &Listed{}
	states, types := newNameFilter(r.States), newNameFilter(r.Types)
	for _, g := range m.order {
		one := g.listed()
		if states.passes(one.State) && types.passes(one.Type) {
			listed.Groups = append(listed.Groups, one)
		}
	}
	c.answer(listed)
}

// nameFilter searches a request's list once for each distinct name, however many groups have that name.
type nameFilter struct {
	wanted  []string
	results map[string]bool
}

func newNameFilter(wanted []string) nameFilter {
	return nameFilter{wanted: wanted, results: map[string]bool{}}
}

func (f nameFilter) passes(name string) bool {
	if len(f.wanted) == 0 {
		return true
	}
	result, known := f.results[name]
	if !known {
		result = slices.ContainsFunc(f.wanted, func(one string) bool { return strings.EqualFold(strings.TrimSpace(one), name) })
		f.results[name] = result
	}
	return result
}

// listed returns the group's line. As in Kafka one that has only offsets is an empty classic group.
func (g *group) listed() ListedGroup {
	one := ListedGroup{GroupID: g.id, State: StateEmpty, Type: TypeClassic}
	switch {
	case g.classic != nil:
		one.ProtocolType, one.State = g.classic.protocolType, g.classic.state
	case g.streams != nil:
		one.ProtocolType, one.State, one.Type = TypeStreams, g.streams.state(), TypeStreams
	case g.consumer != nil:
		one.ProtocolType, one.State, one.Type = protocolTypeConsumer, g.consumer.state(), TypeConsumer
	case g.share != nil:
		one.ProtocolType, one.State, one.Type = TypeShare, g.share.state(), TypeShare
	}
	return one
}
