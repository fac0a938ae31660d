package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

type featureUpdate = kmsg.UpdateFeaturesRequestFeatureUpdate

func upgradeTo(feature string, level meta.FeatureLevel) featureUpdate {
	return featureUpdate{Feature: feature, MaxVersionLevel: int16(level), UpgradeType: adminwire.Upgrade}
}

func (s *scene) updateFeatures(version int16, validateOnly bool, updates ...featureUpdate) (code int16, message string) {
	response := ask[*kmsg.UpdateFeaturesResponse](s.client, &kmsg.UpdateFeaturesRequest{Version: version, ValidateOnly: validateOnly, FeatureUpdates: updates})
	if response.ErrorMessage != nil {
		message = *response.ErrorMessage
	}
	return response.ErrorCode, message
}

func TestOnlyAValidUpgradeRaisesTheFeatureLevel(t *testing.T) {
	s := newScene(t, Options{})
	raise := upgradeTo(adminwire.Level, meta.LevelMax)
	downgrade := featureUpdate{Feature: adminwire.Level, MaxVersionLevel: int16(meta.LevelMax), AllowDowngrade: true, UpgradeType: 2}
	invalid := kerr.InvalidUpdateVersion.Code
	for i, c := range []struct {
		version      int16
		validateOnly bool
		updates      []featureUpdate
		code         int16
		message      string
		level        meta.FeatureLevel
	}{
		{2, false, nil, 0, "", meta.LevelFloor},
		{1, true, []featureUpdate{raise}, 0, "", meta.LevelFloor},
		{1, false, []featureUpdate{upgradeTo(adminwire.Level, meta.LevelFloor), upgradeTo("group.version", groupVersionMax)}, 0, "", meta.LevelFloor},
		{1, false, []featureUpdate{upgradeTo(adminwire.Level, meta.LevelMax+1)}, invalid, "supports levels up to", meta.LevelFloor},
		{1, false, []featureUpdate{upgradeTo(adminwire.Level, 0)}, invalid, "cannot be lowered", meta.LevelFloor},
		{1, false, []featureUpdate{raise, raise}, kerr.InvalidRequest.Code, "named twice", meta.LevelFloor},
		{1, false, []featureUpdate{raise, upgradeTo("metadata.version", 0)}, invalid, "unknown feature", meta.LevelFloor},
		{2, false, []featureUpdate{raise, upgradeTo("group.version", 0)}, invalid, "always at level 1", meta.LevelFloor},
		{0, false, []featureUpdate{downgrade}, invalid, "only an upgrade", meta.LevelFloor},
		{2, false, []featureUpdate{downgrade}, invalid, "only an upgrade", meta.LevelFloor},
		{0, false, []featureUpdate{raise}, 0, "", meta.LevelMax},
		{2, false, []featureUpdate{raise}, 0, "", meta.LevelMax},
		{2, false, []featureUpdate{upgradeTo(adminwire.Level, 1)}, invalid, "cannot be lowered", meta.LevelMax},
	} {
		code, message := s.updateFeatures(c.version, c.validateOnly, c.updates...)
		if level := s.controller.Image().Level(); code != c.code || !strings.Contains(message, c.message) || level != c.level {
			t.Errorf("case %d: code %d, %q, level %d", i, code, message, level)
		}
	}
}

func TestClusterIsNotFinalizedWithoutCheckingItsMembers(t *testing.T) {
	s := newScene(t, Options{})
	if _, err := s.controller.Propose(t.Context(), meta.JoinCluster{ID: s.broker.NodeID(), PeerAddress: "peer:1"}); err != nil {
		t.Fatal(err)
	}
	if _, message := s.updateFeatures(2, false, upgradeTo(adminwire.Level, meta.LevelMax)); !strings.Contains(message, "cannot check the other members") {
		t.Errorf("%q, level %d", message, s.controller.Image().Level())
	}
}
