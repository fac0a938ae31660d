package group

import (
	"fmt"
	"slices"
	"strings"
)

type rosterMember interface {
	comparable
	memberID() string
	// isReplaceable reports whether another member may take over the instance id.
	isReplaceable() bool
}

// roster indexes the members of a consumer or streams group.
type roster[M rosterMember] struct {
	members   map[string]M
	order     []M          // by id
	instances map[string]M // the static members
}

func newRoster[M rosterMember]() roster[M] {
	return roster[M]{members: map[string]M{}, instances: map[string]M{}}
}

func (r *roster[M]) index(member M) (int, bool) {
	return slices.BinarySearchFunc(r.order, member, func(a, b M) int { return strings.Compare(a.memberID(), b.memberID()) })
}

func (r *roster[M]) remember(member M) {
	r.members[member.memberID()] = member
	at, _ := r.index(member)
	r.order = slices.Insert(r.order, at, member)
}

func (r *roster[M]) unlist(member M) {
	delete(r.members, member.memberID())
	if at, found := r.index(member); found {
		r.order = slices.Delete(r.order, at, at+1)
	}
}

func (r *roster[M]) moveInstance(member M, from, to string) {
	if r.instances[from] == member {
		delete(r.instances, from)
	}
	if to != "" {
		r.instances[to] = member
	}
}

func (r *roster[M]) has(id, instance string) bool {
	var none M
	return r.members[id] != none || r.instances[instance] != none
}

// find returns the member that sent a heartbeat, or nil if a new one joins. With takeover, the member is the static one
// that the sender replaces.
func (r *roster[M]) find(s sender) (member M, takeover bool, err error) {
	var none M
	member, holder, joins := r.members[s.member], r.instances[instanceOf(s.instance)], s.epoch == JoinEpoch
	switch {
	case joins && holder == none, s.instance == nil && member != none:
		return member, false, nil
	case holder == none && s.instance != nil:
		return none, false, fmt.Errorf("%w: instance %q", ErrUnknownMember, *s.instance)
	case holder == none:
		return none, false, fmt.Errorf("%w: %s", ErrUnknownMember, s.member)
	case holder == member:
		return holder, joins && holder.isReplaceable(), nil
	case !joins:
		return none, false, fmt.Errorf("%w: %q now belongs to member %s", ErrFencedInstance, *s.instance, holder.memberID())
	case !holder.isReplaceable():
		return none, false, fmt.Errorf("%w: %q belongs to member %s", ErrUnreleasedInstance, *s.instance, holder.memberID())
	case member != none:
		return none, false, fmt.Errorf("%w: member id %s does not belong to instance %q", ErrInvalidRequest, s.member, *s.instance)
	}
	return holder, true, nil
}
