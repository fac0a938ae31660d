package cluster

import (
	"context"
	"maps"

	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// shareSettings records Options.Settings in the metadata if they are needed there: before this node registers, and
// later when a controller brings the first setting to inherit.
func (n *Node) shareSettings(ctx context.Context) error {
	if err := n.recordSettings(ctx, n.insist); err != nil {
		return err
	}
	n.running.Go(func() {
		for {
			select {
			case <-n.ctx.Done():
				return
			case <-n.settings:
			}
			if err := n.recordSettings(n.ctx, n.attempt); err != nil && pacing.Sleep(n.ctx, warnInterval) == nil {
				n.log.Warn("cannot record this node's settings in the metadata", "error", err)
				n.settings.notify()
			}
		}
	})
	return nil
}

func (n *Node) sharedSettings() map[string]string {
	record := n.protections.Load()
	if record == nil || *record == "" {
		return n.options.Settings
	}
	settings := map[string]string{meta.ProtectionsSetting: *record}
	maps.Copy(settings, n.options.Settings)
	return settings
}

func (n *Node) recordSettings(ctx context.Context, propose func(context.Context, meta.Command) (meta.Result, error)) error {
	if !n.image().LacksNodeSettings(n.id(), n.sharedSettings()) {
		return nil
	}
	_, err := propose(ctx, meta.RecordNodeSettings{ID: n.id(), DirectoryID: n.identity().DirectoryID, Settings: n.sharedSettings()})
	return err
}
