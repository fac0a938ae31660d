package console

// schemaPages produce records and show schemas.
var schemaPages = []*page{
	{Name: "produce", Section: "changes", Title: "Produce", scans: true, load: loads((*Console).produceForm), change: (*Console).produce, command: produceCommand,
		done: "The record was produced."},
	{Name: "schemas", Section: "schemas", Title: "Schemas", load: loads((*Console).subjects)},
	{Name: "schema", Section: "schemas", Title: "Schema", load: loads((*Console).schema)},
}
