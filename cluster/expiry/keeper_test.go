package expiry

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

const (
	day   = 24 * hour
	start = 1_700_000_000_000
)

// rig is node 1. The correct time is start + at.
type rig struct {
	*testing.T
	*Keeper
	at, offset int64
	members    []meta.Member
	// offsets has the peers that respond.
	offsets    map[int32]int64
	reports    map[int32]Reading
	spaceShort bool
	index      uint64
}

func newRig(t *testing.T, members int, offset int64, peers map[int32]int64) *rig {
	r := &rig{T: t, offset: offset, offsets: peers, reports: map[int32]Reading{}}
	for id := range int32(members) {
		r.members = append(r.members, meta.Member{ID: id + 1})
	}
	r.Keeper = New(1, Record{Millis: start - minute}, r.wall(), 0)
	r.pass(0)
	return r
}

func (r *rig) wall() int64 { return start + r.at + r.offset }

func (r *rig) pass(millis int64) {
	r.at += millis
	readings := map[int32]Reading{}
	for id, offset := range r.offsets {
		reading := r.reports[id]
		reading.WallMillis, reading.At = start+r.at+offset, r.at
		readings[id] = reading
	}
	r.Step(Round{WallMillis: r.wall(), At: r.at, Members: r.members, Readings: readings, SpaceShort: r.spaceShort, MetadataIndex: r.index})
}

func (r *rig) restart(down int64) {
	r.at += down
	r.Keeper = New(1, r.Record(), r.wall(), r.at)
	r.pass(0)
}

// expect checks how far the time in use is ahead of the correct one, and why expiry is paused.
func (r *rig) expect(ahead int64, cause adminwire.PauseCause) {
	r.Helper()
	now, runs := r.time.At(r.wall(), r.at)
	if status := r.Status(); now-start-r.at != ahead || runs != (cause == "") || status.Paused != cause {
		r.Errorf("%d ms ahead, expiry runs: %t, %+v; want %d ms ahead and the cause %q", now-start-r.at, runs, status, ahead, cause)
	}
}

func TestFirstRound(t *testing.T) {
	for name, c := range map[string]struct {
		members int
		own     int64
		peers   map[int32]int64
		ahead   int64
		cause   adminwire.PauseCause
		wrong   map[int32]int64
	}{
		"all agree":             {3, 0, map[int32]int64{2: 300, 3: -200}, 0, "", nil},
		"ahead":                 {3, 8 * day, map[int32]int64{2: 0, 3: 0}, 0, "", map[int32]int64{1: 8 * day}},
		"behind":                {3, -8 * day, map[int32]int64{2: 0, 3: 0}, 0, "", map[int32]int64{1: -8 * day}},
		"slightly ahead":        {3, 20 * second, map[int32]int64{2: 0, 3: 0}, 0, "", nil},
		"a peer is ahead":       {3, 0, map[int32]int64{2: 0, 3: day}, 0, "", map[int32]int64{3: day}},
		"one of three is down":  {3, 0, map[int32]int64{2: 0}, 0, "", nil},
		"all were down a week":  {3, 7 * day, map[int32]int64{2: 7 * day, 3: 7 * day}, 7 * day, "", nil},
		"two of five are ahead": {5, day, map[int32]int64{2: day, 3: 0, 4: 0, 5: 0}, 0, "", map[int32]int64{1: day, 2: day}},
		"two against two":       {4, day, map[int32]int64{2: day, 3: 0, 4: 0}, day, adminwire.PauseClocksDiffer, nil},
		"two nodes differ":      {2, day, map[int32]int64{2: 0}, day, adminwire.PauseClocksDiffer, nil},
		"behind without a peer": {3, -day, nil, -minute, adminwire.PauseUnreachable, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, c.members, c.own, c.peers)
			r.expect(c.ahead, c.cause)
			if wrong := r.Status().WrongClocks; len(wrong)+len(c.wrong) > 0 && !reflect.DeepEqual(wrong, c.wrong) {
				t.Errorf("wrong clocks: %v, want %v", wrong, c.wrong)
			}
		})
	}
}

func TestAgreementOutlastsAJumpAndAShortOutage(t *testing.T) {
	r := newRig(t, 2, 0, map[int32]int64{2: 0})
	r.offset = 8 * day
	r.expect(0, "") // before the next round
	r.offsets = nil
	r.pass(holdoverMillis - 1)
	r.expect(0, "")
	r.pass(1)
	r.expect(0, adminwire.PauseUnreachable)
	r.offset, r.offsets = 0, map[int32]int64{2: 0}
	r.pass(second)
	r.expect(0, "")
}

func TestNodeWithoutAMajorityStampsWithAPeersAgreedTime(t *testing.T) {
	r := newRig(t, 3, 8*day, nil)
	r.offsets, r.reports[2] = map[int32]int64{2: 0}, Reading{Report: Report{AgreedMillis: start}}
	r.pass(0)
	r.expect(0, adminwire.PauseClocksDiffer)
	if r.Status().WrongClocks[1] != 8*day || r.time.AgreedMillis(r.at) != 0 {
		t.Errorf("%+v: the clock is not reported, or the borrowed time is passed on", r.Status())
	}
}

func TestSilentPeersPauseExpiryUntilConfirmed(t *testing.T) {
	r := newRig(t, 3, 0, nil)
	r.pass(minute)
	r.expect(0, adminwire.PauseUnreachable)
	if r.Confirm(r.wall()+hour) == nil {
		t.Error("confirmed with another time")
	}
	if err := r.Confirm(r.wall()); err != nil {
		t.Fatal(err)
	}
	r.offset = day
	r.pass(30 * day)
	r.expect(0, "")
	r.offset, r.offsets = 0, map[int32]int64{2: 0}
	r.pass(second)
	if r.expect(0, ""); r.Status().Confirmed {
		t.Error("the confirmation outlasts a majority")
	}
}

func TestNodeWithoutPeersWaitsAfterAGap(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"the wait is over": func(r *rig) { r.pass(4 * hour) },
		"space is short":   func(r *rig) { r.spaceShort = true; r.pass(second) },
		"it is in sync":    func(r *rig) { r.Step(Round{WallMillis: r.wall(), At: r.at, Synchronized: true}) },
		"it is confirmed":  func(r *rig) { _ = r.Confirm(r.wall()) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 0, 0, nil)
			r.restart(59 * minute)
			r.expect(0, "")
			r.restart(8 * day)
			for range 2 {
				r.pass(10 * hour)
				r.restart(second)
				r.expect(0, adminwire.PauseClockGap)
			}
			end(r)
			r.expect(0, "")
			r.restart(second)
			r.expect(0, "")
		})
	}
	r := newRig(t, 1, 0, nil)
	for offset, ahead := range map[int64]int64{day: day, -day: 0} {
		r.offset = offset
		if _, runs := r.time.At(r.wall(), r.at); runs {
			t.Error("expiry runs between the jump and the next round")
		}
		r.pass(hour)
		r.expect(ahead, adminwire.PauseClockGap)
		r.offset = 0
		r.pass(second)
		r.expect(0, "")
	}
}

func TestSettingsOfAMajorityOfBrokersAreNeededAndRemembered(t *testing.T) {
	r := newRig(t, 0, 0, nil)
	r.members = []meta.Member{{ID: 1}, {ID: 2}, {ID: 7, Role: meta.RoleController}, {ID: 8, Role: meta.RoleController}}
	r.offsets = map[int32]int64{7: 0, 8: 0}
	r.pass(second)
	if r.expect(0, adminwire.PauseSettings); !reflect.DeepEqual(r.PeerSettings(), map[int32]meta.RetentionSettings{2: nil}) {
		t.Errorf("an unknown broker counts as %v", r.PeerSettings())
	}
	want := map[int32]meta.RetentionSettings{2: {"log.retention.ms": "-1"}}
	r.offsets[2], r.reports[2] = 0, Reading{Report: Report{Settings: want[2]}}
	r.pass(second)
	delete(r.offsets, 2)
	r.restart(second)
	if r.expect(0, ""); !reflect.DeepEqual(r.PeerSettings(), want) {
		t.Errorf("a broker that is down counts as %v", r.PeerSettings())
	}
	r.members = append(r.members[:1], r.members[2:]...)
	if r.pass(second); len(r.PeerSettings()) > 0 {
		t.Errorf("a removed broker counts as %v", r.PeerSettings())
	}
}

// Whatever one clock does, and whoever is down, nothing expires by a time that is more than the tolerance off.
func TestOneWrongClockNeverDecides(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		members := 2 + random.IntN(4)
		faulty := 1 + random.Int32N(int32(members))
		r := newRig(t, members, 0, nil)
		for range 50 {
			wrong := []int64{0, 20 * second, minute, 8 * day, -8 * day}[random.IntN(5)]
			r.offsets = map[int32]int64{}
			for _, m := range r.members[1:] {
				if random.IntN(3) > 0 {
					r.offsets[m.ID] = 0
				}
			}
			if _, up := r.offsets[faulty]; up {
				r.offsets[faulty] = wrong
			} else if faulty == 1 {
				r.offset = wrong
			}
			if random.IntN(5) == 0 {
				r.restart(random.Int64N(day))
			}
			r.pass(random.Int64N(holdoverMillis))
			if now, runs := r.time.At(r.wall(), r.at); runs && !near(now, start+r.at, toleranceMillis) {
				t.Fatalf("node %d of %d is wrong, and expiry runs %d ms ahead", faulty, members, now-start-r.at)
			}
		}
	}
}

// A broker that reaches other brokers but no controller does not learn that a topic's retention was raised.
func TestOutdatedMetadataPausesExpiry(t *testing.T) {
	r := newRig(t, 3, 0, map[int32]int64{2: 0})
	change := func() { r.reports[2] = Reading{Report: Report{MetadataIndex: r.reports[2].MetadataIndex + 1}} }
	for range 2 * holdoverMillis / second { // a busy cluster
		r.index = r.reports[2].MetadataIndex
		change()
		r.pass(second)
	}
	r.expect(0, "")
	for range behindMillis/second + 1 {
		r.pass(second)
	}
	if r.Confirm(r.wall()) == nil {
		t.Error("the operator's word for the time ends the pause")
	}
	if r.expect(0, adminwire.PauseMetadataBehind); !r.time.Behind() {
		t.Error("retention by size goes on")
	}
	r.index++
	r.pass(second)
	r.expect(0, "")

	change()
	r.pass(hour) // it was frozen
	r.expect(0, adminwire.PauseMetadataBehind)
}

func TestClockBehindTheRecordedTimeIsReplacedForStamps(t *testing.T) {
	r := newRig(t, 2, 0, map[int32]int64{2: 0})
	r.offset = -365 * day
	r.restart(8 * day)
	r.expect(0, adminwire.PauseClocksDiffer)
	r.offset, r.offsets[2] = 0, 365*day // a peer does not overrule a plausible clock
	r.restart(day)
	r.expect(0, adminwire.PauseClocksDiffer)
}
