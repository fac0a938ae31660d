package server

import (
	"errors"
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
	for name, c := range map[string]struct {
		committed, last, quorum *meta.Image
		forked, conflict        bool
	}{
		"one node was restored":                {base, base, other, false, false},
		"an entry was never committed":         {base, own, other, true, false},
		"the quorum lost only a restart":       {restarted, restarted, other, true, false},
		"both made the same change":            {own, own, apply(restarted, quota("own")), true, false},
		"the quorum was restored":              {own, own, base, true, true},
		"and has grown past the node":          {own, own, apply(other, quota("more")), false, true},
		"to before the finalization":           {base, base, old, false, true},
		"level 2, one node was restored":       {old, old, apply(old, quota("other")), false, false},
		"level 2, the quorum was restored":     {old, apply(old, quota("own")), old, true, true},
		"level 2, and has grown past the node": {placed, placed, old.WithIndex(9000), false, true},
		"level 2, it has lost only restarts":   {old, apply(old, meta.StartBroker{ID: 1}), old, true, false},
	} {
		stored := &raftctl.Survivor{SurvivorHistory: meta.NewSurvivorHistory(1, c.last), Committed: c.committed}
		if _, conflict := findConflict(1, stored, c.quorum, c.forked); (conflict != nil) != c.conflict {
			t.Errorf("%s: %+v", name, conflict)
		}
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
