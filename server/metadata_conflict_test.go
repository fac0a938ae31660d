package server

import (
	"errors"
	"fmt"
	"testing"

	"ringlog/meta"
	"ringlog/raftctl"
)

func TestOnlyLostChangesAreAConflict(t *testing.T) {
	apply := func(image *meta.Image, commands ...meta.Command) *meta.Image {
		for _, command := range commands {
			var err error
			image, _, _, err = meta.Apply(image, image.Index+1, command)
			mustSucceed(t, err)
		}
		return image
	}
	quota := func(user string) meta.Command {
		return meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: meta.QuotaEntity{User: user}, Key: "k", Value: 1}}}
	}
	old := apply(meta.NewImage(), meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"}, meta.RaiseLevel{Level: 2})
	base := apply(old, meta.RaiseLevel{Level: 3})
	placed := apply(old, meta.StartBroker{ID: 1}, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 1}}})
	own, other, restarted := apply(base, quota("own")), apply(base, quota("other")), apply(base, meta.StartBroker{ID: 1})
	recovered := func(image *meta.Image) *meta.Image {
		image, err := meta.NewSurvivorHistory(1, image).Recover(meta.Recovery{Generation: [16]byte{1}})
		mustSucceed(t, err)
		return image
	}
	ages := func(image *meta.Image) *meta.Image { // until no earlier revision is retained
		for range 1300 {
			var epoch int64
			if b, ok := image.Broker(1); ok {
				epoch = b.Epoch
			}
			image = apply(image, meta.StartBroker{ID: 1, PreviousEpoch: epoch}, meta.AlterAccess{})
		}
		return image
	}
	oldOwn, oldRestarted := apply(old, quota("own")), apply(old, meta.StartBroker{ID: 1})
	b, _ := oldRestarted.Broker(1)
	oldLater := apply(oldRestarted, meta.StartBroker{ID: 1, PreviousEpoch: b.Epoch}, quota("own"))
	levelOne := apply(meta.NewImage(), meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"})
	for name, c := range map[string]struct {
		committed, last, quorum *meta.Image
		forked, conflict        bool
	}{
		"one node was restored":                  {base, base, other, false, false},
		"with an entry that was never committed": {base, own, other, false, false},
		"the quorum lost only a restart":         {restarted, restarted, other, true, false},
		"both made the same change":              {own, own, apply(restarted, quota("own")), true, false},
		"the quorum was restored":                {own, own, base, true, true},
		"before the node saw the commit":         {base, own, other, true, true},
		"or recovered from a node without it":    {base, own, recovered(base), false, true},
		"or from a node with it":                 {base, own, recovered(own), false, false},
		"and has grown past the node":            {own, own, apply(other, quota("more")), false, true},
		"and past its retained revisions":        {own, own, ages(base), false, true},
		"an intact quorum has grown as far":      {own, own, ages(own), true, false},
		"to before the finalization":             {base, base, old, false, true},
		"level 2, one node was restored":         {old, old, apply(old, quota("other")), false, false},
		"level 2, the quorum was restored":       {old, oldOwn, old, true, true},
		"level 2, and has grown past the node":   {placed, placed, old.WithIndex(9000), false, true},
		"level 2, and lacks a registration":      {oldLater, oldLater, oldRestarted.WithIndex(9000), false, true},
		"level 2, it has lost only restarts":     {old, oldRestarted, old, true, false},
		"level 2, recovered from an older node":  {oldOwn, oldOwn, recovered(old), false, true},
		"level 2, recovered, with a new topic":   {old, old, recovered(placed), true, false},
		"level 1, which the recovery has raised": {levelOne, levelOne, recovered(levelOne), false, false},
	} {
		stored := &raftctl.Survivor{SurvivorHistory: meta.NewSurvivorHistory(1, c.last), Committed: c.committed}
		if conflict := findConflict(1, stored, c.quorum, c.forked); (conflict != nil) != c.conflict {
			t.Errorf("%s: %+v", name, conflict)
		}
	}
	if dropped := droppedInFlight(own, base, other); len(dropped) != 1 || dropped[0].Name != `k, user "own"` {
		t.Errorf("an overwritten change is logged as %+v", dropped)
	}
	if dropped := droppedInFlight(own, base, apply(own, quota("more"))); len(dropped) > 0 {
		t.Errorf("a change that was committed later is logged as %+v", dropped)
	}
}

func TestRecordedConflictStandsOnlyForTheSameMetadata(t *testing.T) {
	dir, held := t.TempDir(), meta.NewImage().WithIndex(7)
	mustSucceed(t, (&MetadataConflict{State: stateOf(held)}).write(dir))
	if standingConflict(dir, held) == nil {
		t.Error("a restart ends the conflict")
	}
	if standingConflict(dir, held.WithIndex(9)) != nil {
		t.Error("the conflict outlasts a rejoin that was killed before it removed the file")
	}
}

func TestConsentCoversOneStateAndEndsWithARecovery(t *testing.T) {
	dir := survivorDirectory(t)
	shown, later := MetadataConflict{State: "1-a"}, MetadataConflict{State: "2-b"}
	mustSucceed(t, errors.Join(shown.write(dir), shown.Discard(dir), later.write(dir)))
	if c, err := ReadMetadataConflict(dir); err != nil || c.Discarded || !shown.hasConsent(dir) {
		t.Errorf("after further changes: %+v, %v", c, err)
	}
	report, err := RecoverCluster(t.Context(), dir, copyOptions)
	mustSucceed(t, err)
	if _, err := ReadMetadataConflict(dir); !errors.Is(err, ErrNoConflict) || shown.hasConsent(dir) || report.Conflict == nil {
		t.Errorf("after a recovery: %v, report %+v", err, report.Conflict)
	}
}

// levelTwo returns the metadata of three registered voters, and how to change it.
func levelTwo(t *testing.T) (*meta.Image, func(*meta.Image, ...meta.Command) *meta.Image) {
	apply := func(image *meta.Image, commands ...meta.Command) *meta.Image {
		for _, command := range commands {
			var err error
			image, _, _, err = meta.Apply(image, image.Index+1, command)
			mustSucceed(t, err)
		}
		return image
	}
	image := apply(meta.NewImage(), meta.FormatCluster{ClusterID: "c"})
	for id := int32(1); id <= 3; id++ {
		image = apply(image, meta.JoinCluster{ID: id, PeerAddress: "a", Voters: 3}, meta.ChangeMember{ID: id, Incarnation: uint32(id - 1), Op: meta.MemberPromote}, meta.StartBroker{ID: id})
	}
	return apply(image, meta.RaiseLevel{Level: 2}), apply
}

func createUser(name string) meta.Command {
	return meta.AlterAccess{Credentials: []meta.Credential{{User: name, Mechanism: 1, Iterations: 1}}}
}

func TestReplacedAccessFailsStatusEvenIfTheEpochsAreTheSame(t *testing.T) {
	own, apply := levelTwo(t)
	b, _ := own.Broker(2)
	restarted := apply(own, meta.FenceBroker{ID: 2, Epoch: b.Epoch, Stopped: true}, meta.StartBroker{ID: 2, PreviousEpoch: b.Epoch})
	if c := findReplaced(1, own, restarted); c != nil {
		t.Errorf("after a restart alone: %+v", c)
	}
	quota := meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: meta.QuotaEntity{User: "u"}, Key: "k", Value: 1}}}
	for snapshot, minor := range map[*meta.Image]bool{apply(own, createUser("u")): false, apply(restarted, createUser("u")): false, apply(restarted, quota): true} {
		if c := findReplaced(1, own, snapshot); c == nil || c.Minor != minor {
			t.Errorf("want minor %t: %+v", minor, c)
		}
	}
	for name, want := range map[string]bool{"retention.ms of topic a": true, "log.cleanup.policy of all brokers": true, "segment.ms of topic retention": false} {
		if decidesAccessOrRetention(MetadataDifference{Kind: "setting", Name: name}) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestReplacementsAddUpUntilTheyAreAcknowledged(t *testing.T) {
	dir := survivorDirectory(t)
	start := func() *Server {
		s := unstartedServer(t, dir)
		mustSucceed(t, errors.Join(clearRejoin(dir), s.metadata.loadReplaced()))
		return s
	}
	first, apply := levelTwo(t)
	second, copies := apply(first, createUser("a")), 0
	keep := func() (string, error) { copies++; return fmt.Sprint("copy", copies), nil }
	mustSucceed(t, errors.Join(start().metadata.recordReplaced(first, second, false, keep), start().metadata.recordReplaced(first, second, false, keep)))
	shown, err := ReadMetadataConflict(dir)
	mustSucceed(t, errors.Join(err, start().metadata.recordReplaced(second, apply(second, createUser("b")), false, keep)))
	s := start()
	if shown.Discard(dir) == nil || s.metadata.replacedIsAcknowledged() || s.metadata.replaced.report.Load().Summary != "user: 2" {
		t.Fatalf("report: %+v", s.metadata.replaced.report.Load())
	}
	shown, err = ReadMetadataConflict(dir)
	if mustSucceed(t, errors.Join(err, shown.Discard(dir))); len(shown.Copies) != 2 || !s.metadata.replacedIsAcknowledged() || start().metadata.replaced.report.Load() != nil {
		t.Errorf("after acknowledging %+v", shown)
	}
}
