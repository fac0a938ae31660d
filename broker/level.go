package broker

import (
	"context"
	"fmt"

	"ringlog/meta"
)

// Version returns the release of this broker, or "" if it is unknown.
func (b *Broker) Version() string { return b.options.Version }

// FinalizeLevel raises the feature level. Requesting the current level succeeds and changes nothing.
func (b *Broker) FinalizeLevel(ctx context.Context, level meta.FeatureLevel, validateOnly bool) error {
	image := b.Image()
	switch current := image.Level(); {
	case level == current:
		return nil
	case level < current:
		return fmt.Errorf("%w to %d: it is at %d and cannot be lowered", meta.ErrCannotFinalize, level, current)
	case level > meta.LevelMax:
		return fmt.Errorf("%w to %d: node %d supports levels up to %d", meta.ErrCannotFinalize, level, b.NodeID(), meta.LevelMax)
	case image.Clustered() && b.options.Finalize == nil:
		return fmt.Errorf("%w: this broker cannot check the other members", meta.ErrCannotFinalize)
	case image.Clustered():
		return b.options.Finalize(ctx, level, validateOnly)
	case validateOnly:
		return nil
	}
	_, err := b.node.ProposeChange(ctx, meta.RaiseLevel{Level: level})
	return err
}
