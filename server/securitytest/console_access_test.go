package securitytest

import "github.com/twmb/franz-go/pkg/kadm"

// The forms of these changes show nothing from the cluster to a user who may not submit them.
func init() {
	add := func(route, parameters string, role consoleRole) {
		page := consolePages[route]
		page.parameters, page.role = parameters, role
		consolePages[route] = page
	}
	const (
		acl     = "principal=User:PREFIX&host=*&operation=Read&resource_type=Topic&resource_name=made"
		quota   = "user=PREFIX&key=producer_byte_rate&value=1MB"
		setting = "broker=all&name=log.retention.ms&value=9d"
	)
	add("GET broker-config", "", superRole)
	for page, parameters := range map[string]string{
		"create-acl": acl, "delete-acl": acl, "set-quota": quota, "delete-quota": quota, "set-broker-config": setting, "reset-broker-config": setting,
		"set-user": "user=PREFIX&password=unused", "delete-user": "user=PREFIX&confirm=PREFIX", "delete-group": "group=idle-PREFIX&confirm=idle-PREFIX",
	} {
		add("GET "+page, "", noACLsRole)
		add("POST "+page, parameters, superRole)
	}
}

// seedIdleGroups creates the groups that delete-group deletes.
func (f *fixture) seedIdleGroups() {
	var offsets kadm.Offsets
	offsets.AddOffset("hidden", 0, 0, -1)
	for _, id := range []string{"idle-ui", "idle-v1"} {
		check(kadm.NewClient(f.admin).CommitAllOffsets(f.ctx, id, offsets))
	}
}
