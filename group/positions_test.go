package group

import (
	"fmt"
	"strconv"
	"testing"
)

// Whoever watches groups gets them whole, page by page, each once.
func TestPositionsComeInPagesOfWholeGroups(t *testing.T) {
	r := newOffsetsRig(t, "orders", "bills")
	for n, id := range []string{"", "g1", "g2", "g3", "g4"} {
		r.must(r.commit(id, "orders", int64(n)))
		r.must(r.commit(id, "bills", 7))
	}
	var got []string
	for from, more := "", true; more; {
		page := r.ask(&Positions{From: from, OffsetsMax: 5}).(*PositionsPage)
		for _, g := range page.Groups {
			got = append(got, fmt.Sprint(g.GroupID, " ", g.Topics[1].Topic, " ", g.Topics[1].Partitions[0].Offset))
		}
		got = append(got, "|")
		from, more = page.Next, page.More
	}
	if text, want := fmt.Sprint(got), "[ orders 0 g1 orders 1 | g2 orders 2 g3 orders 3 | g4 orders 4 |]"; text != want {
		t.Errorf("%s, want %s", text, want)
	}
	if page := r.ask(&Positions{OffsetsMax: 0}).(*PositionsPage); len(page.Groups) != 1 || !page.More {
		t.Errorf("a group with more offsets than a page has is not served: %+v", page)
	}
}

// What operators were told of a loss is known after a restart, as long as the group stands where it lost it.
func TestALossThatWasToldIsRemembered(t *testing.T) {
	r := newOffsetsRig(t, "orders")
	r.must(r.commit("g", "orders", 4))
	told := func() int64 {
		return r.ask(&Positions{}).(*PositionsPage).Groups[0].Topics[0].Partitions[0].LossToldUntil
	}
	note := func(offset, until int64) {
		r.ask(&LossTold{GroupID: "g", Topic: "orders", Offset: offset, Until: until})
	}
	note(5, 9) // the group was set back since it was looked at
	r.restart()
	if got := told(); got != 0 {
		t.Errorf("told until %d of a loss that lies elsewhere", got)
	}
	note(4, 10)
	note(4, 8) // came late
	r.restart()
	if got := told(); got != 10 {
		t.Errorf("told until %d after a restart, want 10", got)
	}
	r.must(r.commit("g", "orders", 4)) // auto-commit of a consumer that stands still
	r.restart()
	if got := told(); got != 10 {
		t.Errorf("told until %d after the same commit, want 10", got)
	}
	r.must(r.commit("g", "orders", 10))
	if got := told(); got != 0 {
		t.Errorf("told until %d behind the loss, want nothing", got)
	}
	r.ask(&LossTold{GroupID: "nobody", Topic: "orders", Until: 5}) // deleted meanwhile: it is answered all the same
}

// A member commits what it had read before retention took it, between the look that found the loss and the note of it: the
// rest of the loss is not told again after a restart.
func TestALossIsRememberedAcrossACommitInFlight(t *testing.T) {
	r := newOffsetsRig(t, "orders")
	r.must(r.commit("g", "orders", 4))
	r.must(r.commit("g", "orders", 6))
	r.ask(&LossTold{GroupID: "g", Topic: "orders", Offset: 4, Until: 10})
	r.restart()
	if at := r.ask(&Positions{}).(*PositionsPage).Groups[0].Topics[0].Partitions[0]; at.Offset != 6 || at.LossToldUntil != 10 {
		t.Errorf("after a restart: %+v", at)
	}
}

// An offset that a client wants kept for a time of its own has room for the note, too, and expires when it was to.
func TestALossIsRememberedBesideAnExpiry(t *testing.T) {
	r := newOffsetsRig(t, "orders")
	commit := r.commit("g", "orders", 4)
	commit.RetentionMillis = hour
	r.must(commit)
	r.ask(&LossTold{GroupID: "g", Topic: "orders", Offset: 4, Until: 10})
	r.restart()
	if at := r.ask(&Positions{}).(*PositionsPage).Groups[0].Topics[0].Partitions[0]; at.LossToldUntil != 10 {
		t.Errorf("after a restart: %+v", at)
	}
	r.pass(hour - 10*minute)
	r.wants("g", "orders", 4)
	r.pass(20 * minute)
	r.wants("g", "orders", NoOffset)
}

func TestPositionsListEachSubscribedTopicOnceInOrder(t *testing.T) {
	r := newMembersRig(t, "t")
	r.config.Consumer = testConfig().Consumer
	r.expectCommit("an operator", OffsetCommit{Generation: -1}, nil)
	for i, names := range [][]string{{"a", "c", "t", "u"}, {"b", "c"}} {
		r.ask(&ConsumerHeartbeat{GroupID: "g", MemberID: strconv.Itoa(i), RebalanceTimeoutMillis: 60_000, Names: names, OwnedGiven: true})
	}
	got := ""
	for _, topic := range r.ask(&Positions{}).(*PositionsPage).Groups[0].Topics {
		got += topic.Topic + strconv.Itoa(len(topic.Partitions))
	}
	if want := "a0b0c0t1u0"; got != want {
		t.Errorf("topics with their numbers of offsets: got %q, want %q", got, want)
	}
}
