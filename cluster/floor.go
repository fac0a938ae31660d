package cluster

// No node serves below meta.LevelFloor. The first node of this release that reaches a quorum raises the level during its
// startup. Unlike Finalize it does not wait for absent members: decommissioning a dead one needs a serving broker.
// That is safe for all running members, because they are of release 0.8.0 or later. A node that sees an older one stops
// before it opens its disks, and an older one that returns is rejected until its binary is replaced.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/cluster/peer"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

var errOlderRelease = errors.New("this release cannot run in a cluster with one that is older than 0.8.0")

func isOlderRelease(node peer.Identity) bool { return supportedLevel(node) < meta.LevelPeerMin }

func isBelowFloor(image *meta.Image) bool { return image.Level() < meta.LevelFloor }

func olderRelease(node peer.Identity) error {
	return fmt.Errorf("%w, as node %d at %s does; upgrade every node to 0.8.0 first, or stop all older nodes and start them with this release",
		errOlderRelease, node.NodeID, node.Address)
}

// checkReleases fails if a starting node sees one of an older release. It ignores one that the cluster already runs
// without, unless this node would raise the level. image is empty for a new node.
func checkReleases(image *meta.Image, seen []sighting) error {
	known := image.ClusterID != ""
	raises := known && isBelowFloor(image)
	served := slices.ContainsFunc(seen, func(s sighting) bool { return s.HasQuorum && !isOlderRelease(s.Identity) })
	for _, s := range seen {
		excluded := !s.HasQuorum && (served || known && !image.Alive(s.NodeID))
		if isOlderRelease(s.Identity) && (raises || !excluded) {
			return olderRelease(s.Identity)
		}
	}
	return nil
}

// checkOtherReleases extends checkReleases to the members without a vote. seen has the voters and seeds.
func (n *Node) checkOtherReleases(ctx context.Context, seen []sighting) error {
	stored := n.options.Stored
	if stored.ClusterID == "" || stored.Level() >= meta.LevelPeerMin { // no older release can be a member
		return nil
	}
	others := n.probeWhere(ctx, stored, func(m meta.Member) string {
		if m.Voter {
			return ""
		}
		return m.PeerAddress
	})
	return checkReleases(stored, append(others, view{n.identity(), stored, seen}.members()...))
}

// CheckOwnSettings stops a dedicated controller that has missed the raise, or is about to make it, if brokers would then
// inherit a setting that weakens durability. It must precede Verify or a rejoin.
func (n *Node) CheckOwnSettings() error {
	stored := n.options.Stored
	if n.options.Role.Wanted != meta.RoleController || stored.ClusterID == "" || stored.Finalized(meta.FeatureControllerSettings) {
		return nil
	}
	return checkWeakening(map[int32]map[string]string{n.id(): n.options.Settings})
}

// raiseToFloor repeats its checks before each attempt, because other nodes may start meanwhile.
func (n *Node) raiseToFloor(ctx context.Context) error {
	for isBelowFloor(n.image()) {
		members := n.probeWhere(ctx, n.image(), n.lastAddress)
		if err := checkReleases(n.image(), members); err != nil {
			return err
		}
		known, err := n.checkInheritedSettings(ctx)
		if err != nil {
			return err
		}
		if known {
			if _, err = n.attempt(ctx, floorCommand(n.image())); err == nil {
				return nil
			}
		}
		n.warn.Warn("cannot raise the feature level yet", "level", meta.LevelFloor, "controllers_responded", known, "error", err)
		if pacing.Sleep(ctx, retryInterval) != nil || n.ctx.Err() != nil {
			return errors.Join(ctx.Err(), context.Cause(n.ctx))
		}
	}
	return nil
}

// floorCommand returns the raise. It becomes the cluster's first revision, which must differ from that of another raise
// of the same backup. A cluster ignores the random generation, but the revision's checksum covers it.
func floorCommand(image *meta.Image) meta.RaiseLevel {
	command := meta.RaiseLevel{Level: meta.LevelFloor}
	if image.Clustered() {
		_, _ = rand.Read(command.Generation[:]) // never fails
	}
	return command
}

// checkInheritedSettings fails if the raise could make brokers inherit a setting that weakens durability. They inherit
// one only if all dedicated controllers have it, so one response decides. known is false if the quorum depends on
// controllers and none has responded.
func (n *Node) checkInheritedSettings(ctx context.Context) (known bool, err error) {
	image := n.image()
	if image.Finalized(meta.FeatureControllerSettings) {
		return true, nil
	}
	var others []int32
	settings, voting := map[int32]map[string]string{}, 0
	for _, m := range image.MembersWith(meta.RoleController) {
		if m.ID != n.id() {
			others = append(others, m.ID)
		} else {
			settings[m.ID] = nil // it may be about to become a broker too
		}
		if m.Voter {
			voting++
		}
	}
	responses, _ := n.calls.settings.CallEach(ctx, others, struct{}{})
	maps.Copy(settings, responses)
	if n.options.Role.Wanted == meta.RoleController {
		settings[n.id()] = n.options.Settings
	}
	voters, _ := image.Voters()
	return len(settings) > 0 || 2*voting <= len(voters), checkWeakening(settings)
}

// checkWeakening takes the settings of each dedicated controller.
func checkWeakening(settings map[int32]map[string]string) error {
	var found []string
	for _, node := range slices.Sorted(maps.Keys(settings)) {
		for _, name := range slices.Sorted(maps.Keys(settings[node])) {
			if value := settings[node][name]; meta.WeakensDurability(name, value) {
				found = append(found, fmt.Sprintf("%s=%s on node %d", name, value, node))
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("this release raises the feature level to %d, at which brokers inherit settings that have had no effect on dedicated controllers: %s; "+
		"remove them and restart those controllers, and set them again after the upgrade if brokers should use them", meta.LevelFloor, strings.Join(found, ", "))
}
