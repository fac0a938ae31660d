package cluster

import (
	"testing"

	"ringlog/meta"
)

func TestRoleIsCheckedBeforeJoining(t *testing.T) {
	dedicated, old := Role{meta.RoleController, true}, threeVoters(t)
	image := applied(t, old, meta.RaiseLevel{Level: meta.LevelRecovery}, meta.SetRole{ID: 2, DirectoryID: member(2).DirectoryID, Role: meta.RoleController})
	expect(t, "empty directory", dedicated.check(meta.NewImage(), 2), "")
	expect(t, "level 1", dedicated.check(old, 4), "upgrade finalize")
	expect(t, "restart", dedicated.check(image, 2), "")
	expect(t, "forgotten setting", Role{}.check(image, 2), "start it with process.roles=controller")
	expect(t, "both roles", Role{meta.RoleCombined, true}.check(image, 2), "")

	current := see(2, "")
	current.Level = int16(meta.LevelMax)
	expect(t, "current peers", dedicated.checkPeers([]sighting{current}), "")
	expect(t, "older peer", dedicated.checkPeers([]sighting{current, see(3, "empty")}), "node 3 at old3 runs a release without")
	expect(t, "older peer of a broker", Role{meta.RoleBroker, true}.checkPeers([]sighting{see(3, "")}), "")
}
