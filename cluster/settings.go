package cluster

import (
	"context"
	"maps"

	"ringlog/meta"
)

// shareSettings records Options.Settings in the metadata if they are needed there: before this node registers, and
// later when an upgrade is finalized or a controller brings the first setting to inherit.
func (n *Node) shareSettings(ctx context.Context) error {
	if image := n.image(); n.options.Role.Wanted == meta.RoleController && len(meta.InheritableSettings(n.options.Settings)) > 0 && !image.Finalized(meta.FeatureControllerSettings) {
		n.log.Warn("brokers inherit this controller's settings once the upgrade is finalized", "settings", meta.InheritableSettings(n.options.Settings),
			"reason", image.Explain(meta.FeatureControllerSettings))
	}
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
			if err := n.recordSettings(n.ctx, n.attempt); err != nil && sleep(n.ctx, warnInterval) {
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

// PendingSettings returns the settings that finalization would put into effect, of each dedicated controller that responds.
func (n *Node) PendingSettings(ctx context.Context) map[int32]map[string]string {
	image := n.image()
	if image.Finalized(meta.FeatureControllerSettings) {
		return nil
	}
	var nodes []int32
	for _, c := range image.Controllers() {
		if !c.Session.Fenced {
			nodes = append(nodes, c.Session.ID)
		}
	}
	settings, _ := n.calls.settings.CallEach(ctx, nodes, struct{}{})
	return settings
}
