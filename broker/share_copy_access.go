package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/meta"
)

// originsOf returns a topic and, if it has copies in dead letters, their sources.
func originsOf(image *meta.Image, topic string) []string {
	return append([]string{topic}, image.CopySources(topic)...)
}

// checkCopy returns an error if a reader of target may not read all records of source.
func (b *Broker) checkCopy(source, target string) error {
	if b.options.CheckCopy == nil {
		return nil
	}
	for _, origin := range originsOf(b.Image(), source) {
		if err := b.options.CheckCopy(origin, target); err != nil {
			return err
		}
	}
	return nil
}

// protectCopies makes reading target require Read on source, so that no later ACL or setting exposes the copies. The
// target's leader must apply this broker's metadata before it appends them.
func (b *Broker) protectCopies(ctx context.Context, source string, target *Topic) error {
	image := b.Image()
	missing := slices.DeleteFunc(originsOf(image, source), func(origin string) bool {
		_, recorded := slices.BinarySearch(image.CopySources(target.Name), origin)
		return recorded
	})
	if len(missing) == 0 || b.options.CheckCopy == nil || !image.Finalized(meta.FeatureCopySources) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, replicationProposalTimeout)
	defer cancel()
	result, err := b.options.Controller.Propose(ctx, meta.RecordCopySources{Topic: target.ID, Sources: missing})
	if err != nil {
		return fmt.Errorf("record the source of copies in the metadata: %w", err)
	}
	if err := b.awaitIndex(ctx, result.(meta.Applied).Index); err != nil {
		return err
	}
	if b.checkCopy(source, target.Name) != nil { // a follower could know that grant, and not yet the sources
		return errors.New("the readers of the dead-letter topic have changed")
	}
	return nil
}
