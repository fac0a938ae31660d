package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ringlog/broker/internal/tiering"
	"ringlog/meta"
)

// AlterConfigs changes configurations of topics, brokers and groups, each resource succeeding or
// failing for itself, and returns when this broker works by them. Base of changes is
// filled in here. Answers come in the order of alterations; the error is that of the
// request as a whole.
func (b *Broker) AlterConfigs(ctx context.Context, alterations []meta.ConfigAlteration, validateOnly bool) ([]error, error) {
	return b.alterConfigs(ctx, alterations, validateOnly, false)
}

// AlterMirroredConfigs is AlterConfigs for a mirror, which alone may change the settings that it copies.
func (b *Broker) AlterMirroredConfigs(ctx context.Context, alterations []meta.ConfigAlteration) ([]error, error) {
	return b.alterConfigs(ctx, alterations, false, true)
}

func (b *Broker) alterConfigs(ctx context.Context, alterations []meta.ConfigAlteration, validateOnly, byMirror bool) ([]error, error) {
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	answers := make([]error, len(alterations))
	image := b.Image()
	var command meta.AlterConfigs
	var at []int // of each resource in command, its place in answers
	for i := range alterations {
		if tiering.RequestsTakeover(&alterations[i]) {
			answers[i] = b.tiers.TakeStore(ctx, &alterations[i], validateOnly)
			continue
		}
		withBases(&alterations[i])
		answers[i] = image.CheckAlteration(&alterations[i])
		if answers[i] == nil && !byMirror {
			answers[i] = image.CheckMirroredSettings(&alterations[i])
		}
		if answers[i] == nil {
			answers[i] = b.checkByDefaults(image, &alterations[i])
		}
		if answers[i] == nil {
			answers[i] = b.tiers.ProbeAltered(ctx, &alterations[i])
		}
		if answers[i] == nil {
			command.Resources = append(command.Resources, alterations[i])
			at = append(at, i)
		}
	}
	if len(command.Resources) == 0 || validateOnly {
		return answers, nil
	}
	result, err := b.options.Controller.Propose(ctx, command)
	if err != nil {
		return nil, fmt.Errorf("%w: alter configurations: %w", ErrControlPlane, err)
	}
	altered := result.(meta.AlterConfigsResult)
	for n, r := range altered.Resources {
		answers[at[n]] = r.Err
	}
	return answers, b.node.AwaitIndex(ctx, altered.Index)
}

// checkByDefaults holds an alteration against what this broker has for who sets nothing.
func (b *Broker) checkByDefaults(image *meta.Image, a *meta.ConfigAlteration) error {
	switch a.Scope {
	case meta.ConfigOfGroup:
		return b.Defaults().CheckGroupLimits(image, a)
	case meta.ConfigOfBroker:
		return cmp.Or(b.checkCordons(a), b.Defaults().CheckBrokerPairs(image, a))
	}
	return b.Defaults().CheckAlteredPairs(image, a)
}

// withBases fills in from what lists start that are not set.
func withBases(a *meta.ConfigAlteration) {
	lookup := meta.TopicConfigKey
	switch a.Scope {
	case meta.ConfigOfBroker:
		lookup = meta.BrokerConfigKey
	case meta.ConfigOfGroup:
		lookup = meta.GroupConfigKey
	}
	for n := range a.Changes {
		change := &a.Changes[n]
		if change.Op != meta.ConfigAppend && change.Op != meta.ConfigSubtract {
			continue
		}
		if key, known := lookup(change.Name); known {
			change.Base = key.Default
		}
	}
}

// concerns reports whether this broker's defaults change when the configurations of
// those brokers did.
func (b *Broker) concerns(changed []int32) bool {
	return slices.Contains(changed, b.options.NodeID) || slices.Contains(changed, meta.EveryBroker)
}
