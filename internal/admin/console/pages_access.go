package console

// accessPages show and change users, ACLs, quotas, broker settings and groups.
var accessPages = []*page{
	{Name: "users", Section: "access", Title: "Users", load: loads((*Console).users)},
	{Name: "acls", Section: "access", Title: "ACLs", load: loads((*Console).acls)},
	{Name: "quotas", Section: "access", Title: "Quotas", load: loads((*Console).quotas)},
	{Name: "redrive", Section: "changes", Title: "Re-drive", scans: true, load: loads((*Console).deadLetters), change: (*Console).redrive, done: "The records are available to the queue again."},
}
