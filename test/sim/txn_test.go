package sim

import (
	"testing"
	"time"

	"ringlog/group/txn"
)

// commitStep is a moment in a transaction: one of its five writes has just begun, or has just been committed.
type commitStep uint64

const (
	adding commitStep = iota
	added
	writing
	written
	preparing
	prepared
	marking
	marked
	completing
	completed
	commitSteps
)

// crashPlans is how many consecutive seeds cover every step with every choice of victims.
const crashPlans = 4 * uint64(commitSteps)

type txnScenario struct {
	*world
	state        *history // the coordinator's log
	data         []*history
	transactions []*transaction
	owners       map[string]*transaction // by batch payload
	decided      map[int64]int32         // the last serial number, by producer id
	// withoutHistory turns off the check for lost markers, which would mask the planted bugs.
	withoutHistory bool

	crashStep commitStep
	victims   []*history // whose leaders crash
	crashFrom time.Duration
	crashes   int
}

func TestTransactions(t *testing.T) {
	if *seeds != quickSeeds {
		runSeeds(t, runTransactions, *seeds)
		return
	}
	// Half of the plans: at each step, one partition leader crashes, and so does the coordinator, alone or with both.
	for seed := *firstSeed; seed < *firstSeed+crashPlans; seed++ {
		if plan := seed % crashPlans; plan/4%2 == plan%2 {
			runSeed(t, runTransactions, seed)
		}
	}
}

func runTransactions(t *testing.T, seed uint64, hunted invariant) *world {
	w := newCluster(t, seed, hunted, "a", "b", "transactions")
	all, plan := w.histories, seed%crashPlans
	s := &txnScenario{
		world: w, data: all[:2], state: all[2], owners: make(map[string]*transaction),
		crashStep: commitStep(plan / 4), victims: [][]*history{all[:1], all[1:2], all[2:], all}[plan%4], crashFrom: w.upTo(5 * time.Second),
	}
	s.decided, s.withoutHistory = map[int64]int32{}, hunted != ""
	s.state.newMachine = s.newMachine
	old, current := s.startClient("old", false), s.startClient("current", true)
	w.repeat(200*ms, s.consume)
	if !w.until(func() bool { return s.crashes > 0 }) {
		w.violate(liveness, "no transaction reaches step %d", s.crashStep)
	}
	if w.oneIn(3) {
		w.injectFaults()
	}
	w.pass(20 * time.Second)
	w.heal(func() int64 { return old.commits }, func() int64 { return current.commits })
	if !w.until(func() bool { return old.idle && current.idle }) {
		w.violate(liveness, "a transaction does not end")
	}
	w.checkReplicas()
	s.checkTransactions()
	return w
}

func (s *txnScenario) startClient(id string, bump bool) *txnClient {
	c := &txnClient{txnScenario: s, id: id, bump: bump, producer: txn.NoProducer}
	c.initialize()
	s.repeat(200*ms, c.begin)
	return c
}

func (s *txnScenario) consume() {
	h := pick(s.world, s.data...)
	s.request(pick(s.world, s.hosts...).id, func(p *process) {
		s.readCommitted(p, h, max(0, h.committed.end()-s.random.Int64N(20)), func() {})
	})
}

// reach crashes the victims if this is the planned step of a transaction that can still commit.
func (s *txnScenario) reach(step commitStep, committing bool) {
	if step != s.crashStep || !committing || !s.faulty || s.now < s.crashFrom {
		return
	}
	s.crashFrom = s.now + s.upTo(10*time.Second)
	s.after(pick(s.world, 0, s.upTo(5*ms)), func() {
		for _, h := range s.victims {
			if leader := h.in(s.image).Leader; leader >= 0 {
				s.crashes++
				s.hosts[leader].process.restart(s.oneIn(3))
			}
		}
	})
}
