package meta

import (
	"cmp"
	"fmt"
	"slices"
)

// Only release 952a6aa proposes these commands. Later releases apply them, and keep the state for its brokers.
const (
	kindAssignLoginVoters  commandKind = 199
	kindWithdrawLoginVoter commandKind = 200
	kindCloseLoginMinutes  commandKind = 202
)

// withdrawnLoginVoter is the ID of a loginVoter that has no vote, but still counts for the size of a majority.
const withdrawnLoginVoter = -1

// loginMinutesMax far exceeds any clock skew, so that clocks that were ahead for hours do not displace the present.
const loginMinutesMax = 4096

// assignLoginVoters makes the current voters decide on the Kerberos logins with a timestamp in one minute of Unix time.
// A minute is assigned at most once. The result is an Applied.
type assignLoginVoters struct {
	Minute int64
}

// withdrawLoginVoter takes a node's vote on all minutes assigned so far, because it has lost records. The result is an Applied.
type withdrawLoginVoter struct {
	ID int32
}

// closeLoginMinutes rejects all further logins with a timestamp in these minutes. The result is an Applied.
type closeLoginMinutes struct {
	Minutes []int64
}

// loginVoter is one incarnation of a member.
type loginVoter struct {
	ID          int32
	Incarnation uint32
}

type loginMinute struct {
	minute int64
	voters []loginVoter
}

func compareLoginMinute(m loginMinute, minute int64) int { return cmp.Compare(m.minute, minute) }

// loginVoters returns the voters assigned to a minute, or nil. The slice must not be changed.
func (i *Image) loginVoters(minute int64) []loginVoter {
	if at, found := slices.BinarySearchFunc(i.loginMinutes, minute, compareLoginMinute); found {
		return i.loginMinutes[at].voters
	}
	return nil
}

// latestLoginMinutes returns the highest assigned minutes, at most 128. Only release 952a6aa assigns any.
func (i *Image) latestLoginMinutes() (minutes []int64) {
	const count = 128
	for _, m := range i.loginMinutes[max(len(i.loginMinutes)-count, 0):] {
		minutes = append(minutes, m.minute)
	}
	return minutes
}

func (assignLoginVoters) kind() commandKind { return kindAssignLoginVoters }

func (command assignLoginVoters) apply(c *change) (Result, error) {
	if c.next.loginVoters(command.Minute) != nil {
		return c.applied(), nil
	}
	minutes := c.next.loginMinutes
	if len(minutes) >= loginMinutesMax {
		if command.Minute < minutes[0].minute {
			return nil, fmt.Errorf("%w: the login is older than the last %d minutes with logins", ErrInvalidRequest, loginMinutesMax)
		}
		minutes = minutes[1:]
	}
	assigned := loginMinute{minute: command.Minute}
	for _, m := range c.next.members {
		if m.Voter {
			assigned.voters = append(assigned.voters, loginVoter{m.ID, m.Incarnation})
		}
	}
	c.next.loginMinutes = with(minutes, command.Minute, compareLoginMinute, assigned)
	return c.applied(), nil
}

func (command assignLoginVoters) encode(e *encoder) { e.signed(command.Minute) }

func decodeAssignLoginVoters(d *decoder) Command { return assignLoginVoters{Minute: d.signed()} }

func (withdrawLoginVoter) kind() commandKind { return kindWithdrawLoginVoter }

func (command withdrawLoginVoter) apply(c *change) (Result, error) {
	minutes := slices.Clone(c.next.loginMinutes)
	for i, m := range minutes {
		if at := slices.IndexFunc(m.voters, func(v loginVoter) bool { return v.ID == command.ID }); at >= 0 {
			minutes[i].voters = slices.Clone(m.voters)
			minutes[i].voters[at] = loginVoter{ID: withdrawnLoginVoter}
		}
	}
	c.next.loginMinutes = minutes
	return c.applied(), nil
}

func (command withdrawLoginVoter) encode(e *encoder) { e.signed(int64(command.ID)) }

func decodeWithdrawLoginVoter(d *decoder) Command { return withdrawLoginVoter{ID: d.int32()} }

func (closeLoginMinutes) kind() commandKind { return kindCloseLoginMinutes }

func (command closeLoginMinutes) apply(c *change) (Result, error) {
	minutes := c.next.loginMinutes
	for _, minute := range command.Minutes {
		minutes = with(minutes, minute, compareLoginMinute, loginMinute{minute, []loginVoter{{ID: withdrawnLoginVoter}}})
	}
	c.next.loginMinutes = minutes[max(len(minutes)-loginMinutesMax, 0):]
	return c.applied(), nil
}

func (command closeLoginMinutes) encode(e *encoder) { encodeList(e, command.Minutes, e.signed) }

func decodeCloseLoginMinutes(d *decoder) Command {
	return closeLoginMinutes{Minutes: decodeList(d, d.signed)}
}

func hasLoginVoters(image *Image) bool { return len(image.loginMinutes) > 0 }

func encodeLoginVoters(e *encoder, image *Image) {
	encodeList(e, image.loginMinutes, func(m loginMinute) {
		e.signed(m.minute)
		encodeList(e, m.voters, func(v loginVoter) {
			e.signed(int64(v.ID))
			e.unsigned(uint64(v.Incarnation))
		})
	})
}

func decodeLoginVoters(d *decoder, image *Image) {
	voter := func() loginVoter { return loginVoter{d.int32(), uint32(d.unsigned())} }
	image.loginMinutes = decodeList(d, func() loginMinute { return loginMinute{d.signed(), decodeList(d, voter)} })
}
