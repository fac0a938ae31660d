package raftnode

import "testing"

func TestQuietTicksHaveNoEffect(t *testing.T) {
	for range 30 { // election timeouts are random
		q := newSteppedQuorum(t)
		skip := func(m *steppedMember, want int) {
			if got := m.QuietTicks(); got != want {
				t.Fatalf("%d quiet ticks, want %d", got, want)
			}
			for ; want > 0; want-- {
				if m.Tick(); m.Raft.HasReady() || m.QuietTicks() != want-1 {
					t.Fatalf("a quiet tick has an effect, or leaves %d instead of %d", m.QuietTicks(), want-1)
				}
			}
		}
		for range 3 {
			skip(q.members[0], heartbeatTicks-1)
			if q.members[0].Tick(); !q.members[0].Raft.HasReady() {
				t.Fatal("the leader sends no heartbeat after its quiet ticks")
			}
			q.run()
			skip(q.members[1], electionTicks-1)
		}
		q.members[2].PeerDied(0)
		skip(q.members[2], 0)
	}
}
