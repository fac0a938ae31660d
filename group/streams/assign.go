package streams

import (
	"cmp"
	"slices"
)

// Member is the assignor's view of a group member, which is one stream thread.
type Member struct {
	ID string
	// Process identifies the application instance. Its members share a state directory and fail together.
	Process string
	// Zone is an optional failure domain, such as the joined values of the rack-aware client tags. Copies of a task
	// go to different zones while there are enough zones.
	Zone string
	// Active and Standby are the previous target assignment. Standby may include other tasks with local state.
	Active, Standby Tasks
}

// Assignment is the target assignment of one member.
type Assignment struct{ Active, Standby Tasks }

// Assign returns the target assignment of each member, in the order of members. Nothing is assigned unless r is ready.
//
// The members' active task counts differ by at most one, and each member gets its share, rounded down, of every
// subtopology. Within those rules a task prefers its previous owner, then a process that has its state.
// A task with a changelog gets up to standbys more copies, never two copies in one process.
// For a given number of standbys, the cost is O((tasks + members) log members).
func Assign(r Resolved, members []Member, standbys int) []Assignment {
	result := make([]Assignment, len(members))
	if !r.Ready() || len(members) == 0 {
		return result
	}
	pool := newPool(members)
	tasks := newPlacements(r, members, pool)
	placeActive(r, tasks, pool)
	placeStandbys(tasks, pool, min(standbys, pool.processes-1))
	for _, t := range tasks {
		owner := &result[pool.workers[t.owner].member]
		owner.Active = append(owner.Active, t.Task)
		for _, w := range t.standbys {
			holder := &result[pool.workers[w].member]
			holder.Standby = append(holder.Standby, t.Task)
		}
	}
	return result
}

// placement holds the previous and new workers of one task.
type placement struct {
	Task
	sub                   int // index in Resolved.Subtopologies
	stateful              bool
	wasActive, wasStandby []int
	owner                 int
	standbys              []int
}

// newPlacements returns all tasks in sorted order, without owners.
func newPlacements(r Resolved, members []Member, pool *pool) []*placement {
	var tasks []*placement
	bySubtopology := map[string][]placement{}
	for i, s := range r.Subtopologies {
		block := make([]placement, s.Tasks)
		for p := range block {
			block[p] = placement{Task: Task{s.ID, int32(p)}, sub: i, stateful: len(s.StateChangelogTopics) > 0, owner: none}
			tasks = append(tasks, &block[p])
		}
		bySubtopology[s.ID] = block
	}
	for w, worker := range pool.workers {
		for _, task := range members[worker.member].Active.Filter(r.Has) {
			t := &bySubtopology[task.Subtopology][task.Partition]
			t.wasActive = append(t.wasActive, w)
		}
		for _, task := range members[worker.member].Standby.Filter(r.Has) {
			t := &bySubtopology[task.Subtopology][task.Partition]
			t.wasStandby = append(t.wasStandby, w)
		}
	}
	return tasks
}

// quotas divides the active tasks. Every worker gets an equal share of each subtopology. The remainders of all
// subtopologies are divided evenly too, and only they count as load in the pool.
type quotas struct {
	pool      *pool
	subs      []subtopologyQuota
	perWorker int // remainder tasks that every worker gets
	spare     int // workers that may still get one more
}

type subtopologyQuota struct {
	share, remainder int
	held             map[int]int  // tasks by worker
	full             map[span]int // leading workers of a span that are known to have their share
}

func newQuotas(r Resolved, pool *pool) *quotas {
	q := &quotas{pool: pool}
	workers, remainders := len(pool.workers), 0
	for _, s := range r.Subtopologies {
		q.subs = append(q.subs, subtopologyQuota{int(s.Tasks) / workers, int(s.Tasks) % workers, map[int]int{}, map[span]int{}})
		remainders += int(s.Tasks) % workers
	}
	q.perWorker, q.spare = remainders/workers, remainders%workers
	return q
}

// offer makes w the owner of t if t has none and the quotas allow it.
func (q *quotas) offer(t *placement, w int) {
	if t.owner != none {
		return
	}
	sub := &q.subs[t.sub]
	if sub.held[w] >= sub.share {
		load := q.pool.workers[w].load
		if sub.remainder == 0 || load > q.perWorker || load == q.perWorker && q.spare == 0 {
			return
		}
		if load == q.perWorker {
			q.spare--
		}
		sub.remainder--
		q.pool.add(w, 1)
	}
	sub.held[w]++
	t.owner = w
}

// offerWithin offers t to a worker in s that lacks its share, or else to the least loaded one.
func (q *quotas) offerWithin(t *placement, s span) {
	if t.owner != none {
		return
	}
	sub := &q.subs[t.sub]
	for w := s.from + sub.full[s]; sub.share > 0 && w < s.to; w++ {
		if sub.held[w] < sub.share {
			q.offer(t, w)
			return
		}
		sub.full[s]++
	}
	q.offer(t, q.pool.least(s))
}

func placeActive(r Resolved, tasks []*placement, pool *pool) {
	q := newQuotas(r, pool)
	// Stateful tasks choose first, because moving them is expensive.
	tasks = slices.Concat(withState(tasks, true), withState(tasks, false))
	// Owners reach the lower quota before any takes a spare task, and first keep some of each subtopology.
	for _, quota := range []int{q.perWorker, q.perWorker + 1} {
		for _, evenly := range []bool{true, false} {
			for _, t := range tasks {
				for _, w := range t.wasActive {
					excess := q.subs[t.sub].held[w] - q.subs[t.sub].share
					if t.owner == none && (excess < 0 || pool.workers[w].load < quota && (excess == 0 || !evenly)) {
						q.offer(t, w)
					}
				}
			}
		}
	}
	for _, t := range tasks {
		for _, w := range t.wasStandby {
			q.offer(t, w)
		}
	}
	for _, t := range tasks {
		for _, w := range slices.Concat(t.wasActive, t.wasStandby) {
			q.offerWithin(t, pool.workers[w].process)
		}
	}
	for _, t := range tasks {
		q.offerWithin(t, span{0, len(pool.workers)})
	}
}

func withState(tasks []*placement, stateful bool) []*placement {
	return slices.DeleteFunc(slices.Clone(tasks), func(t *placement) bool { return t.stateful != stateful })
}

// maxBalancePasses bounds the work of balancing standbys. The next assignment continues where this one stopped.
const maxBalancePasses = 8

func placeStandbys(tasks []*placement, pool *pool, count int) {
	if count <= 0 {
		return
	}
	tasks = interleaveOwners(withState(tasks, true), len(pool.workers))
	for _, t := range tasks {
		previous := slices.Concat(t.wasStandby, t.wasActive)
		for len(t.standbys) < count {
			excluded := pool.excluded(t.owner, t.standbys)
			i := slices.IndexFunc(previous, func(w int) bool { return outside(excluded, w) })
			if i < 0 {
				break
			}
			t.standbys = append(t.standbys, previous[i])
			pool.add(previous[i], 1)
		}
	}
	// Ties rotate, so that the standbys of one owner are spread out and can all be promoted when it fails.
	n := len(pool.workers)
	rotation := make([]int, n)
	for _, t := range tasks {
		for len(t.standbys) < count {
			excluded := pool.excluded(t.owner, t.standbys)
			w := pool.leastOutside(excluded)
			threads := pool.workers[t.owner].process.size()
			next := (t.owner + threads*(1+rotation[t.owner]%(pool.processes-1))) % n
			if outside(excluded, next) && pool.workers[next].load == pool.workers[w].load {
				w = next
			}
			rotation[t.owner]++
			t.standbys = append(t.standbys, w)
			pool.add(w, 1)
		}
	}
	for range maxBalancePasses {
		if !balanceStandbys(tasks, pool) {
			return
		}
	}
}

// interleaveOwners returns every owner's first task, then every owner's second task, and so on.
func interleaveOwners(tasks []*placement, workers int) []*placement {
	slices.SortStableFunc(tasks, func(a, b *placement) int { return cmp.Compare(a.owner, b.owner) })
	var rounds [][]*placement
	seen := make([]int, workers)
	for _, t := range tasks {
		round := seen[t.owner]
		if round == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[round] = append(rounds[round], t)
		seen[t.owner]++
	}
	return slices.Concat(rounds...)
}

// balanceStandbys moves each standby for which an eligible worker has at least two tasks fewer.
func balanceStandbys(tasks []*placement, pool *pool) (moved bool) {
	for _, t := range tasks {
		for i, from := range t.standbys {
			to := pool.leastOutside(pool.excluded(t.owner, slices.Concat(t.standbys[:i], t.standbys[i+1:])))
			if pool.workers[to].load+1 < pool.workers[from].load {
				pool.add(from, -1)
				pool.add(to, 1)
				t.standbys[i], moved = to, true
			}
		}
	}
	return moved
}
