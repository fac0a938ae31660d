package console

// accessPages show and change users, ACLs, quotas, broker settings and groups.
var accessPages = []*page{
	{Name: "users", Section: "access", Title: "Users", load: loads((*Console).users)},
	{Name: "acls", Section: "access", Title: "ACLs", load: loads((*Console).acls)},
	{Name: "quotas", Section: "access", Title: "Quotas", load: loads((*Console).quotas)},
	{Name: "broker-config", Section: "maintenance", Title: "Broker settings", load: loads((*Console).brokerConfig)},
	{Name: "create-acl", Section: "access", Title: "Create ACLs", change: (*Console).createACLs, command: createACLsCommand, done: "The ACLs were created."},
	{Name: "delete-acl", Section: "access", Title: "Delete ACL", change: (*Console).deleteACL, command: deleteACLCommand, done: "The ACL was deleted."},
	{Name: "set-user", Section: "access", Title: "Set password", change: (*Console).setUser, command: setUserCommand, done: "The password was set for the existing user."},
	{Name: "delete-user", Section: "access", Title: "Delete user", change: (*Console).deleteUser, command: deleteUserCommand, done: "The user was deleted. Its ACLs and quotas remain."},
	{Name: "set-quota", Section: "access", Title: "Set quota", change: (*Console).setQuota, command: setQuotaCommand, done: "The quota was set."},
	{Name: "delete-quota", Section: "access", Title: "Remove quota", change: (*Console).deleteQuota, command: deleteQuotaCommand, done: "The quota was removed."},
	{Name: "delete-group", Section: "groups", Title: "Delete group", change: (*Console).deleteGroup, command: deleteGroupCommand, done: "The group was deleted. The list follows within a few seconds."},
	{Name: "set-broker-config", Section: "maintenance", Title: "Change setting", change: (*Console).setBrokerConfig, command: setBrokerConfigCommand, deletes: setBrokerConfigDeletes, done: "The setting was changed."},
	{Name: "reset-broker-config", Section: "maintenance", Title: "Reset setting", change: (*Console).resetBrokerConfig, command: resetBrokerConfigCommand, deletes: resetBrokerConfigDeletes, done: "The setting was reset."},
	{Name: "redrive", Section: "changes", Title: "Re-drive", scans: true, reloads: true, load: loads((*Console).deadLetters), change: (*Console).redrive, command: redriveCommand,
		done: "The records are available to the queue again."},
}
