package streams

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func stateful(counts ...int32) (r Resolved) {
	for i, count := range counts {
		r.Subtopologies = append(r.Subtopologies, ResolvedSubtopology{Subtopology{ID: fmt.Sprintf("%04d", i), StateChangelogTopics: []TopicInfo{{}}}, count})
	}
	return r
}

func instances(processes, threads int) (members []Member) {
	for i := range processes * threads {
		members = append(members, Member{ID: fmt.Sprint(i), Process: fmt.Sprint(i / threads)})
	}
	return members
}

func assigned(r Resolved, members []Member, standbys int) []Member {
	next := slices.Clone(members)
	for i, a := range Assign(r, members, standbys) {
		next[i].Active, next[i].Standby = a.Active, a.Standby
	}
	return next
}

func checkAssignment(r Resolved, members []Member, standbys int) error {
	owners, copies := map[Task]int{}, map[Task][]Member{}
	var loads []int
	for _, m := range members {
		loads = append(loads, len(m.Active))
		if !m.Active.Equal(NewTasks(m.Active...).Filter(r.Has)) || !m.Standby.Equal(NewTasks(m.Standby...).Filter(r.Has)) {
			return fmt.Errorf("unsorted or unknown tasks: %v", m)
		}
		for _, task := range m.Active {
			owners[task]++
		}
		for _, task := range slices.Concat(m.Active, m.Standby) {
			copies[task] = append(copies[task], m)
		}
		for _, s := range r.Subtopologies {
			if len(m.Active.Filter(func(t Task) bool { return t.Subtopology == s.ID })) < int(s.Tasks)/len(members) {
				return fmt.Errorf("%v lacks its share of %s", m, s.ID)
			}
		}
	}
	if slices.Max(loads)-slices.Min(loads) > 1 {
		return fmt.Errorf("unbalanced: %v", loads)
	}
	allProcesses, allZones := domains(members)
	for _, s := range r.Subtopologies {
		want := min(1+standbys*len(s.StateChangelogTopics), allProcesses)
		for p := range s.Tasks {
			task := Task{s.ID, p}
			if processes, zones := domains(copies[task]); owners[task] != 1 || len(copies[task]) != want || processes != want || zones != min(want, allZones) {
				return fmt.Errorf("task %v: %d owners, copies on %v", task, owners[task], copies[task])
			}
		}
	}
	return nil
}

func domains(members []Member) (processes, zones int) {
	var p, z []string
	for _, m := range members {
		p, z = append(p, m.Process), append(z, m.Zone)
	}
	return len(sortedSet(p)), len(sortedSet(z))
}

func TestAssignmentPropertiesUnderChurn(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := stateful(1+random.Int32N(20), 1+random.Int32N(3), 1+random.Int32N(9), 1+random.Int32N(9))
		r.Subtopologies[random.IntN(4)].StateChangelogTopics = nil
		standbys, zones := random.IntN(4), 1+random.IntN(3)
		var members []Member
		for step := range 15 {
			switch event := random.IntN(6); {
			case event == 0 && len(members) > 1:
				members = members[1:]
			case event == 1 && len(members) > 0:
				r.Subtopologies[0].Tasks = 1 + random.Int32N(20)
			case event == 2 && len(members) > 1:
				members[0].Active = members[0].Active.Union(members[1].Active)
			default:
				process := random.IntN(6)
				members = append(members, Member{ID: fmt.Sprint(step), Process: fmt.Sprint(process), Zone: fmt.Sprint(process % zones)})
			}
			forward := assigned(r, members, standbys)
			slices.Reverse(forward)
			slices.Reverse(members)
			if members = assigned(r, members, standbys); !reflect.DeepEqual(members, forward) {
				t.Fatalf("seed %d step %d: the result depends on the order of members", seed, step)
			}
			if err := checkAssignment(r, members, standbys); err != nil {
				t.Fatalf("seed %d step %d: %v", seed, step, err)
			}
			if again := assigned(r, members, standbys); !reflect.DeepEqual(members, again) {
				t.Fatalf("seed %d step %d: tasks moved without a change:\n%v\n%v", seed, step, members, again)
			}
		}
	}
}

func TestJoinMovesFewActiveTasks(t *testing.T) {
	for _, r := range []Resolved{stateful(24), stateful(12, 12), stateful(7, 5, 3), stateful(1, 1, 1, 1, 1, 1), stateful(6, 6, 6, 6)} {
		var members []Member
		for _, joining := range instances(9, 1) {
			next := assigned(r, append(members, joining), 1)
			var moved Tasks
			for i, m := range members {
				moved = moved.Union(next[i].Active.Minus(m.Active))
			}
			// Balancing several subtopologies may cost one move between old members.
			if len(moved) > min(len(r.Subtopologies)-1, 1) {
				t.Errorf("%d subtopologies: old members gained %v when %s joined", len(r.Subtopologies), moved, joining.ID)
			}
			members = next
		}
	}
}

func TestFailoverPromotesStandbys(t *testing.T) {
	for _, threads := range []int{1, 2} {
		r := stateful(24, 24)
		survivors := assigned(r, instances(4, threads), 1)[threads:]
		state := map[string]Tasks{}
		for _, m := range survivors {
			state[m.Process] = state[m.Process].Union(m.Active).Union(m.Standby)
		}
		for _, m := range assigned(r, survivors, 1) {
			if cold := m.Active.Minus(state[m.Process]); len(cold) > 0 {
				t.Errorf("%d threads: member %s must restore %v", threads, m.ID, cold)
			}
		}
	}
}

func TestFewTasksSpreadOverProcesses(t *testing.T) {
	busy := slices.DeleteFunc(assigned(stateful(3), instances(3, 4), 0), func(m Member) bool { return len(m.Active) == 0 })
	if processes, _ := domains(busy); processes != 3 {
		t.Errorf("three tasks run in %d of three processes", processes)
	}
}

func BenchmarkAssignAfterFailure(b *testing.B) {
	for _, tasks := range []int{1024, maxTasks} {
		b.Run(fmt.Sprint(tasks), func(b *testing.B) {
			r := stateful(slices.Repeat([]int32{256}, tasks/256)...)
			members := assigned(r, instances(tasks/64, 4), 2)[4:]
			for b.Loop() {
				Assign(r, members, 2)
			}
		})
	}
}
