package clusterstatus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// readVersions asks one broker for its release and feature levels. Ringlog releases without feature levels are at 1.
func (b *Broker) readVersions(ctx context.Context, broker kmsg.Requestor) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "ringlog", "1"
	versions, err := request.RequestWith(ctx, broker)
	if err != nil || versions.ErrorCode != 0 {
		return
	}
	b.SupportedLevel, b.finalizedLevel = 1, 1
	for _, feature := range versions.SupportedFeatures {
		if feature.Name == adminwire.Level {
			b.SupportedLevel = feature.MaxVersion
		}
	}
	for _, feature := range versions.FinalizedFeatures {
		if feature.Name == adminwire.Level {
			b.finalizedLevel = feature.MaxVersionLevel
		}
	}
	b.describe(ctx, broker)
}

func (b *Broker) describe(ctx context.Context, broker kmsg.Requestor) {
	describe := kmsg.NewPtrDescribeClusterRequest()
	describe.UnknownTags.Set(adminwire.VersionTag, []byte{1})
	if response, err := describe.RequestWith(ctx, broker); err == nil {
		response.UnknownTags.Each(func(tag uint32, value []byte) {
			switch tag {
			case adminwire.VersionTag:
				b.Version = string(value)
			case adminwire.StandaloneTag:
				b.standalone = true
			}
		})
		if readTag(&response.UnknownTags, adminwire.BacklogTag, &b.facts.Backlog) {
			b.Backlog = new(b.facts.Backlog)
		}
	}
}

// IsClusterOfOne reports whether a client talks to a Ringlog cluster that has one broker so far. A standalone broker is none.
func IsClusterOfOne(ctx context.Context, client *kgo.Client) bool {
	var b Broker
	b.describe(ctx, client)
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	metadata, err := request.RequestWith(ctx, client)
	return err == nil && len(metadata.Brokers) == 1 && b.Version != "" && !b.standalone
}

func (s *Status) addLevels() {
	for _, b := range s.Brokers {
		s.FeatureLevel, s.AvailableLevel = max(s.FeatureLevel, b.finalizedLevel), max(s.AvailableLevel, b.SupportedLevel)
	}
	s.FinalizationPending = s.AvailableLevel > s.FeatureLevel
}

func (s *Status) standalone() bool {
	return slices.ContainsFunc(s.Brokers, func(b *Broker) bool { return b.standalone })
}

// FeatureState says whether a feature can be used.
type FeatureState string

// The states of a feature.
const (
	FeatureFinalized FeatureState = "finalized"
	// FeatureOnDemand can be used on this standalone broker, which then may raise its level.
	FeatureOnDemand FeatureState = "on-demand"
	// FeaturePending needs finalization.
	FeaturePending FeatureState = "pending"
	// FeatureUnsupported needs a newer release than any broker runs.
	FeatureUnsupported FeatureState = "unsupported"
)

// Upgrade is the progress of an upgrade.
type Upgrade struct {
	FeatureLevel   int16 `json:"feature_level"`
	AvailableLevel int16 `json:"available_feature_level"`
	Standalone     bool  `json:"standalone"`
	// Behind lists the nodes that run a release without AvailableLevel or do not respond.
	Behind   []int32   `json:"nodes_behind"`
	Features []Feature `json:"features"`
	// Incomplete is set if the brokers support a level whose features this program does not know.
	Incomplete bool `json:"features_incomplete"`
}

// Feature is a row of the table in package meta, with its state in one cluster.
type Feature struct {
	Name        string       `json:"name"`
	Level       int16        `json:"level"`
	State       FeatureState `json:"state"`
	Description string       `json:"description"`
}

// Upgrade returns the feature level and the state of each feature.
func (s *Status) Upgrade() (Upgrade, error) {
	if s.FeatureLevel == 0 {
		return Upgrade{}, errors.New("cannot read the feature level: no broker responds at its advertised address")
	}
	u := Upgrade{FeatureLevel: s.FeatureLevel, AvailableLevel: s.AvailableLevel, Standalone: s.standalone(), Behind: []int32{},
		Incomplete: meta.FeatureLevel(s.AvailableLevel) > meta.LevelMax}
	for _, b := range s.Brokers {
		if b.SupportedLevel < s.AvailableLevel {
			u.Behind = append(u.Behind, b.ID)
		}
	}
	for _, c := range s.Controllers {
		if c.SupportedLevel < s.AvailableLevel || c.State != adminwire.ControllerUp {
			u.Behind = append(u.Behind, c.ID)
		}
	}
	slices.Sort(u.Behind)
	for _, f := range meta.Features() {
		u.Features = append(u.Features, Feature{f.String(), int16(f.Level()), s.stateOf(f), f.Description()})
	}
	return u, nil
}

// FinalizationWarnings names the settings of dedicated controllers that have no effect until the upgrade is finalized.
func (s *Status) FinalizationWarnings() (warnings []string) {
	if s.stateOf(meta.FeatureControllerSettings) != FeaturePending {
		return nil
	}
	for _, c := range s.Controllers {
		settings, known := s.pendingSettings[c.ID]
		if !known {
			warnings = append(warnings, fmt.Sprintf("cannot read the topic defaults of controller %d, which brokers inherit after finalization", c.ID))
		}
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			text := fmt.Sprintf("controller %d sets %s=%s; after finalization, brokers without a value of their own can inherit it", c.ID, name, settings[name])
			if meta.WeakensDurability(name, settings[name]) {
				text += ", which weakens durability"
			}
			warnings = append(warnings, text)
		}
	}
	return warnings
}

func (s *Status) stateOf(f meta.Feature) FeatureState {
	switch {
	case meta.FeatureLevel(s.FeatureLevel).Has(f):
		return FeatureFinalized
	case !meta.FeatureLevel(s.AvailableLevel).Has(f):
		return FeatureUnsupported
	case s.standalone() && f.OnDemand():
		return FeatureOnDemand
	}
	return FeaturePending
}

// ExplainPending returns what an operator must do to use the feature, or "" if it does not wait for finalization or the
// broker does not say. It serves requests whose client library drops the broker's own message.
func ExplainPending(ctx context.Context, client *kgo.Client, f meta.Feature) string {
	s := Status{Brokers: []*Broker{{}}}
	s.Brokers[0].readVersions(ctx, client)
	if s.addLevels(); s.stateOf(f) != FeaturePending {
		return ""
	}
	return fmt.Sprintf("feature %s needs feature level %d and the cluster is at %d; upgrade every node, then run ringlog cluster upgrade finalize", f, f.Level(), s.FeatureLevel)
}

// Finalize raises the feature level to the highest that any broker supports, and returns it. The cluster rejects
// that while a member is older or unreachable. With validateOnly it changes nothing.
func Finalize(ctx context.Context, client *kgo.Client, s Status, timeout time.Duration, validateOnly bool) (int16, error) {
	at := slices.IndexFunc(s.Brokers, func(b *Broker) bool { return b.SupportedLevel > 1 && b.SupportedLevel == s.AvailableLevel })
	if at < 0 {
		var reasons []string
		for _, b := range s.Brokers {
			if b.SupportedLevel == 0 {
				reasons = append(reasons, fmt.Sprintf("node %d is unreachable", b.ID))
			} else {
				reasons = append(reasons, fmt.Sprintf("node %d runs an older version", b.ID))
			}
		}
		return 0, fmt.Errorf("cannot finalize the upgrade: %s", strings.Join(reasons, "; "))
	}
	direct, err := connectTo(ctx, client, s.Brokers[at].Address)
	if err != nil {
		return 0, err
	}
	defer direct.Close()
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.TimeoutMillis, request.ValidateOnly = int32(min(timeout, time.Hour).Milliseconds()), validateOnly
	request.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: adminwire.Level, MaxVersionLevel: s.AvailableLevel, UpgradeType: adminwire.Upgrade}}
	response, err := request.RequestWith(ctx, direct.SeedBrokers()[0])
	switch {
	case err != nil:
		return 0, fmt.Errorf("finalizing the upgrade: %w", err)
	case response.ErrorCode == kerr.InvalidUpdateVersion.Code:
		return 0, errors.New(text(response.ErrorMessage))
	case response.ErrorCode != 0:
		return 0, fmt.Errorf("finalizing the upgrade: %w %s", kerr.ErrorForCode(response.ErrorCode), text(response.ErrorMessage))
	}
	return s.AvailableLevel, nil
}
