package health

import "fmt"

var noteRules = []Rule{
	{Kind: "writes-interrupted", Severity: Note, doc: "operating/salvage.md#interrupted-writes",
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Interrupted, "keeps %d record(s) in %d salvaged range(s) from writes that a crash interrupted")
		},
		remedy: "No action is needed, and `ringlog salvage list` shows them."},
	{Kind: "batches-interrupted", Severity: Note, doc: "operating/salvage.md#interrupted-writes",
		broker: func(_ *Facts, b *Broker) string {
			if len(b.InterruptedFiles) == 0 {
				return ""
			}
			return fmt.Sprintf("keeps parts of writes that a crash interrupted in %d file(s), such as %s", len(b.InterruptedFiles), b.InterruptedFiles[0])
		},
		remedy: "No action is needed, and `ringlog dump --live --records FILE` on the broker's host shows them."},
	{Kind: "admin-names-hidden", Severity: Note, doc: "guide/security.md#admin-port",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.AdminHidesNames, "names no topics or groups on its admin port without a login")
		},
		remedy: "Probes and the other metrics need no login. To get the series of topics and groups, give the scraper a user."},
}

// Notes returns what an operator may want to know but need not act on. Judge omits it, and so do the metrics and alerts.
func Notes(f Facts) (notes []Problem) {
	for i := range noteRules {
		notes = append(notes, noteRules[i].find(&f)...)
	}
	return notes
}
