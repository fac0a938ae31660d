package controller

import (
	"slices"

	"ringlog/meta"
)

// tolerantQuorum is the smallest number of voters that survives a failure.
const tolerantQuorum = 3

// changeVoters takes one step from the current voters towards the nominated ones. It promotes before it demotes,
// and never leaves a quorum without a live majority. A live broker has caught up with the metadata log.
func changeVoters(image *meta.Image) (Decision, bool) {
	var voters, alive, waiting int
	var promote, demote []meta.Member
	for _, m := range image.Members() {
		if m.Voter {
			voters++
			alive += countAlive(image, m)
		} else if m.Nominated {
			waiting++
		}
		if m.Voter && !m.Nominated {
			demote = append(demote, m)
		} else if !m.Voter && m.Nominated && image.Alive(m.ID) {
			promote = append(promote, m)
		}
	}
	// Two voters are less available than one, so a second one waits for the third.
	stopsAtTwo := voters == 1 && len(promote) == 1 && len(demote) == 0
	if len(promote) > 0 && voters <= meta.VotersMax && !stopsAtTwo {
		return Decision{meta.ChangeMember{ID: promote[0].ID, Incarnation: promote[0].Incarnation, Op: meta.MemberPromote}, "promoted to voter"}, true
	}
	if len(demote) <= waiting {
		return Decision{}, false // a smaller quorum could depend on a node whose failure is not detected yet
	}
	for _, m := range demote {
		if 2*(alive-countAlive(image, m)) > voters-1 {
			return Decision{meta.ChangeMember{ID: m.ID, Incarnation: m.Incarnation, Op: meta.MemberDemote}, "demoted to learner"}, true
		}
	}
	return Decision{}, false
}

// IsNextVoterChange reports whether an earlier decision still holds.
func IsNextVoterChange(image *meta.Image, change meta.ChangeMember) bool {
	decision, ok := changeVoters(image)
	return ok && decision.Command == change
}

// relieveBroker withdraws the nomination of a member that has been restarted with process.roles=broker. A dedicated
// controller takes its place. Without a spare one, the quorum shrinks only towards dedicated controllers: see mayShrink.
func relieveBroker(image *meta.Image) (Decision, bool) {
	members := image.Members()
	at := slices.IndexFunc(members, func(m meta.Member) bool { return m.Nominated && m.Role == meta.RoleBroker })
	if at < 0 {
		return Decision{}, false
	}
	voters, nominated := image.Voters()
	command := meta.NominateVoters{IDs: slices.DeleteFunc(nominated, func(id int32) bool { return id == members[at].ID })}
	if spare := slices.IndexFunc(members, func(m meta.Member) bool { return m.Role == meta.RoleController && !m.Nominated && image.Alive(m.ID) }); spare >= 0 {
		command.IDs = append(command.IDs, members[spare].ID)
	} else if !mayShrink(image) && len(voters) > 1 {
		return Decision{}, false
	}
	_, _, _, err := meta.Apply(image, image.Index+1, command) // it is rejected while too many of them are down
	return Decision{command, "process.roles=broker"}, err == nil
}

// mayShrink reports whether enough dedicated controllers vote to tolerate a failure, and all voters that stay are alive.
func mayShrink(image *meta.Image) bool {
	controllers := 0
	for _, m := range image.Members() {
		switch {
		case !m.Nominated || m.Role == meta.RoleBroker:
		case !image.Alive(m.ID):
			return false
		case m.Role == meta.RoleController:
			controllers++
		}
	}
	return controllers >= tolerantQuorum
}

func countAlive(image *meta.Image, m meta.Member) int {
	if image.Alive(m.ID) {
		return 1
	}
	return 0
}
