package controller

import "ringlog/meta"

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

func countAlive(image *meta.Image, m meta.Member) int {
	if image.Alive(m.ID) {
		return 1
	}
	return 0
}
