package lostlogs

import (
	"fmt"
	"slices"
	"strings"
)

// progressPolls is how many requests pass between reports of progress. A broker holds each for about a second.
const progressPolls = 5

// Await repeats a request until no partition is pending.
func Await(send func(Request) (Response, error), r Request, progress func(pending int, bytes int64)) (Response, error) {
	r.Fresh = len(r.Accept) == 0
	for poll := 1; ; poll++ {
		response, err := send(r)
		pending, bytes := 0, int64(0)
		for _, p := range response.Partitions {
			if p.Pending {
				pending, bytes = pending+1, bytes+p.BytesDone
			}
		}
		if err != nil || pending == 0 {
			return response, err
		}
		if r.Fresh = false; poll%progressPolls == 0 {
			progress(pending, bytes)
		}
	}
}

// Outcome returns what became of a plan that was accepted, or why it was not.
func (r *Response) Outcome(plan Partition) (replaced bool, failure string) {
	if plan.Error != "" || slices.Contains(r.Replaced, plan.Token) {
		return plan.Error == "", plan.Error
	}
	for _, p := range r.Partitions {
		if p.Topic == plan.Topic && p.Partition == plan.Partition && p.Error != "" {
			return false, p.Error
		}
	}
	return false, "its state has changed meanwhile, and it was not replaced; repeat the command"
}

// Loss says which records a partition gives up.
func (p *Partition) Loss() string {
	var parts []string
	listed := int64(0)
	for _, gap := range p.Gaps {
		parts, listed = append(parts, fmt.Sprintf("%d to %d", gap.From, gap.To-1)), listed+gap.To-gap.From
	}
	if listed < p.GapOffsets {
		parts = append(parts, fmt.Sprintf("%d more offsets", p.GapOffsets-listed))
	}
	if p.Transactions > 0 {
		parts = append(parts, fmt.Sprintf("%d undecided transaction(s)", p.Transactions))
	}
	rest := fmt.Sprintf("all from %d on", p.End)
	if p.KnownEnd > p.End {
		rest += fmt.Sprintf(" (at least %d)", p.KnownEnd-p.End)
	}
	return strings.Join(append(parts, rest), ", ")
}
