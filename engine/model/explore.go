package model

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"strings"
)

// Report is what an exploration did.
type Report struct {
	States   int              // distinct ones
	Steps    int              // tried
	Depth    int              // actions of the longest shortest trace
	Complete bool             // there are no more states in the scope
	Kinds    [Recover + 1]int // steps tried of each kind
	Wrong    string
	Trace    []Action // to the state that is wrong
}

// String is the report as tests log it.
func (r *Report) String() string {
	all := "stopped"
	if r.Complete {
		all = "complete"
	}
	text := fmt.Sprintf("%d states, %d steps, depth %d, %s", r.States, r.Steps, r.Depth, all)
	if r.Wrong == "" {
		return text
	}
	var b strings.Builder
	b.WriteString(text + ": " + r.Wrong)
	for i, a := range r.Trace {
		fmt.Fprintf(&b, "\n%4d  %s", i+1, a)
	}
	return b.String()
}

// origin is how a state was first reached.
type origin struct {
	from   int32
	action Action
}

// Explore goes through the states breadth first until it has seen depth actions
// (0 is no bound), statesMax states, or all, and stops at the first that is
// wrong. States are told apart by a hash of 64 bits: among ten million, two
// differ and share one with a probability of 3 in a million.
func (m *machine) Explore(depth, statesMax int) (report Report) {
	start := m.Start()
	level := []State{start}
	first := int32(0) // number of level[0]
	origins := []origin{{from: -1}}
	seen := map[uint64]struct{}{start.hash(): {}}
	var actions []Action
	for ; len(level) > 0 && (depth == 0 || report.Depth < depth); report.Depth++ {
		var next []State
		for i := range level {
			actions = m.actions(&level[i], actions[:0])
			for _, a := range actions {
				s := m.Step(level[i], a)
				report.Steps++
				report.Kinds[a.Kind]++
				wrong := m.check(&level[i], a, &s)
				h := s.hash()
				if _, known := seen[h]; known && wrong == "" {
					continue
				}
				seen[h] = struct{}{}
				origins = append(origins, origin{first + int32(i), a})
				next = append(next, s)
				if wrong != "" {
					report.States, report.Wrong = len(seen), wrong
					report.Trace = traceTo(origins)
					report.Depth++
					return report
				}
			}
			if len(seen) >= statesMax {
				report.States = len(seen)
				return report
			}
		}
		first += int32(len(level))
		level = next
	}
	report.States, report.Complete = len(seen), len(level) == 0
	return report
}

// traceTo is the way to the last of the origins.
func traceTo(origins []origin) []Action {
	var reversed []Action
	for at := len(origins) - 1; at > 0; at = int(origins[at].from) {
		reversed = append(reversed, origins[at].action)
	}
	trace := make([]Action, 0, len(reversed))
	for i := len(reversed) - 1; i >= 0; i-- {
		trace = append(trace, reversed[i])
	}
	return trace
}

// crashOdds is how many other actions a walk does for each crash, about.
const crashOdds = 24

// Walk does random actions, as many as length, and starts over when there is
// nothing left to do, as often as there is length for it.
func (m *machine) Walk(seed uint64, length int) (report Report) {
	dice := rand.New(rand.NewPCG(seed, 3))
	var actions []Action
	s := m.Start()
	for report.Steps < length {
		actions = m.actions(&s, actions[:0])
		crashes := 0
		for crashes < len(actions) && isCrash(actions[len(actions)-1-crashes].Kind) {
			crashes++
		}
		others := len(actions) - crashes
		if len(actions) == 0 {
			s, report.Trace = m.Start(), nil
			continue
		}
		a := actions[0]
		if crashes > 0 && (others == 0 || dice.IntN(crashOdds) == 0) {
			a = actions[others+dice.IntN(crashes)]
		} else {
			a = actions[dice.IntN(others)]
		}
		before := s
		s = m.Step(s, a)
		report.Steps++
		report.Kinds[a.Kind]++
		report.Trace = append(report.Trace, a)
		report.Depth = max(report.Depth, len(report.Trace))
		if report.Wrong = m.check(&before, a, &s); report.Wrong != "" {
			return report
		}
	}
	report.Trace = nil
	return report
}

func isCrash(k Kind) bool { return k == PowerCut || k == ProcessEnd }

var hashSeed = maphash.MakeSeed()

// hash tells states apart. Equal states must therefore have zeros in all unused fields.
func (s *State) hash() uint64 { return maphash.Comparable(hashSeed, *s) }
