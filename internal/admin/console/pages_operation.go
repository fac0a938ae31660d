package console

// operationPages show and change replicas, disks, mirrors and salvage.
var operationPages = []*page{
	{Name: "mirrors", Section: "topics", Title: "Mirrors", Live: true, load: loads((*Console).mirrors)},
	{Name: "salvage", Section: "topics", Title: "Salvage", Live: true, load: loads((*Console).salvage)},
}
