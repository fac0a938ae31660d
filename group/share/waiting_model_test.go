package share

import (
	"math/rand/v2"
	"testing"
)

// waitingModel runs random jobs through a partition with few record locks, and disturbs it in ways that lose no job.
type waitingModel struct {
	*waitingRig
	random *rand.Rand
	done   map[int64]bool
	// failures and dueMillis are those of the last acknowledgement.
	failures  map[int64]int16
	dueMillis map[int64]int64
	// draining makes every job succeed.
	draining bool
}

func TestWaitingJobsSurviveRandomEvents(t *testing.T) {
	for seed := range uint64(24) {
		m := &waitingModel{random: rand.New(rand.NewPCG(seed, 0)), done: map[int64]bool{}, failures: map[int64]int16{}, dueMillis: map[int64]int64{}}
		keys := 1 + m.random.Uint64N(40)
		m.waitingRig = newWaitingRig(t, func(offset int64) uint64 { return uint64(offset*2654435761) >> 8 % (keys + 1) })
		m.end, m.settings.RecordLocks, m.settings.DeliveryLimit, m.settings.Ordered = 0, 8+m.random.Int64N(30), 1000, seed%3 > 0
		m.Configure(m.now, m.settings)
		for range 300 {
			m.step()
		}
		m.draining = true
		m.now += hour
		m.untilIdle(7, m.decide)
		if s := m.Status(m.now, m.end); s.Lag() != 0 || int64(len(m.done)) != m.end || len(m.pages) > 0 {
			t.Fatalf("seed %d: %d of %d jobs are done, and %d pages are left: %+v", seed, len(m.done), m.end, len(m.pages), s)
		}
	}
}

func (m *waitingModel) step() {
	switch m.random.IntN(24) {
	case 0, 1, 2:
		m.end += m.batchSize * m.random.Int64N(3)
	case 3, 4:
		m.now += m.random.Int64N(2000)
	case 5:
		m.store()
		m.failOver()
	case 6:
		m.RefuseWaiting(m.random.IntN(2) == 0)
	case 7:
		m.settings.Ordered = m.settings.Ordered != (m.random.IntN(4) == 0)
		m.Configure(m.now, m.settings)
	case 8:
		m.mirror()
	default:
		m.round(1+m.random.Int64N(12), m.decide)
	}
	if s := m.Status(m.now, m.end); s.Lag() != m.end-int64(len(m.done)) {
		m.Fatalf("%d of %d jobs are done, but the status is %+v", len(m.done), m.end, s)
	}
}

// mirror continues with a copy.
func (m *waitingModel) mirror() {
	p, err := m.Progress().Partition(-1)
	if err != nil {
		m.Fatal(err)
	}
	p.ParkImported()
	clear(m.pages)
	for _, page := range p.WaitingPages() {
		m.pages[page.ID] = page.Data
	}
	m.snapshot, _ = p.Snapshot()
	m.failOver()
}

func (m *waitingModel) decide(offset int64, attempt int16) Ack {
	if m.done[offset] || m.dueMillis[offset] > m.now || attempt != m.failures[offset]+1 {
		m.Fatalf("attempt %d of offset %d: done %t, due in %d ms, %d failures", attempt, offset, m.done[offset], m.dueMillis[offset]-m.now, m.failures[offset])
	}
	for before := int64(0); m.settings.Ordered && m.keyOf(offset) != 0 && before < offset; before++ {
		if m.keyOf(before) == m.keyOf(offset) && !m.done[before] {
			m.Fatalf("offset %d has overtaken %d", offset, before)
		}
	}
	if m.draining || m.random.IntN(3) == 0 {
		m.done[offset] = true
		return Ack{Type: Accept}
	}
	ack := Ack{Type: Postpone, DelayMillis: m.random.Int64N(3) * m.random.Int64N(10_000)}
	if m.random.IntN(2) == 0 {
		ack = Ack{Type: Release, DelayMillis: 1 + ack.DelayMillis}
		m.failures[offset]++
	}
	m.dueMillis[offset] = m.now + ack.DelayMillis
	return ack
}
