package console

// schemaPages produce records and show schemas.
var schemaPages = []*page{
	{Name: "produce", Section: "changes", Title: "Produce", change: (*Console).produce, done: "The record was produced."},
}
