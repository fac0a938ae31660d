package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// checkCopy returns an error if a reader of target may not read all records of source.
func (b *Broker) checkCopy(source, target string) error {
	if b.options.CheckCopy == nil {
		return nil
	}
	for _, origin := range append([]string{source}, b.Image().CopySources(source)...) {
		if err := b.options.CheckCopy(origin, target); err != nil {
			return err
		}
	}
	return nil
}

// protectCopies makes reading target require Read on source, so that no later ACL or setting exposes the copies. The
// target's leader must apply this broker's metadata before it appends them.
func (b *Broker) protectCopies(ctx context.Context, source string, target *Topic) error {
	if !b.recordsCopySources() {
		return nil
	}
	if err := b.proposeCopySources(ctx, target.Topic, b.missingCopySources(target.Topic, []string{source})); err != nil {
		return err
	}
	if b.checkCopy(source, target.Name) != nil { // a follower could know that grant, and not yet the sources, whoever recorded them
		return errors.New("the readers of the dead-letter topic have changed")
	}
	return nil
}

func (b *Broker) recordsCopySources() bool {
	return b.options.CheckCopy != nil && b.Image().Finalized(meta.FeatureCopySources)
}

// missingCopySources returns those of sources, and of their own sources, that the metadata does not list for target.
func (b *Broker) missingCopySources(target *meta.Topic, sources []string) []string {
	image, missing := b.Image(), map[string]bool{}
	known := image.RecordedCopySources(target.Name)
	for _, source := range sources {
		for _, origin := range append([]string{source}, image.RecordedCopySources(source)...) {
			if _, recorded := slices.BinarySearch(known, origin); !recorded {
				missing[origin] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(missing))
}

// proposeCopySources returns once this broker's metadata lists the sources.
func (b *Broker) proposeCopySources(ctx context.Context, target *meta.Topic, missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, node.ProposalTimeout)
	defer cancel()
	result, err := b.options.Controller.Propose(ctx, meta.RecordCopySources{Topic: target.ID, Sources: missing})
	if err != nil {
		return fmt.Errorf("record the source of copies in the metadata: %w", err)
	}
	return b.node.AwaitIndex(ctx, result.(meta.Applied).Index)
}
