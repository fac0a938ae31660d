package health

import (
	"fmt"
	"strings"

	"ringlog/internal/adminwire"
)

// The rules about salvage. Their kinds contain "salvage", by which the console links them to its page.
var (
	recordsSalvaged = Rule{Kind: "records-salvaged", Severity: Critical, Unhealthy: true, doc: "operating/salvage.md#runbook", fixes: salvagedFixes,
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Unresolved, "has set aside %d record(s) in %d range(s) as salvage", b.SalvageCauses.Unresolved...)
		},
		remedy: "They may have been acknowledged, so append them to their partitions with `ringlog salvage replay --all --execute`."}
	salvageHeld        = Rule{Kind: "salvage-held", Severity: Critical, Unhealthy: true, doc: "operating/salvage.md#held-logs", findings: heldLogs}
	salvageLost        = Rule{Kind: "salvage-lost", Severity: Critical, Unhealthy: true, doc: "operating/salvage.md#runbook", findings: lostSalvage}
	salvageUnconfirmed = Rule{Kind: "salvage-unconfirmed", Severity: Warning, doc: "operating/salvage.md#runbook",
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Unconfirmed, "keeps %d record(s) in %d salvaged range(s) whose replay is not confirmed")
		},
		remedy: "Confirm it with `ringlog salvage replay --all --execute` and any earlier --to, as a user who may drop them."}
	salvageAccepted = Rule{Kind: "salvage-accepted", Severity: Warning, doc: "operating/salvage.md#runbook",
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Accepted, "keeps %d record(s) in %d salvaged range(s)", b.SalvageCauses.Accepted...)
		},
		remedy: "List them with `ringlog salvage list`, and replay those that you need before they are evicted."}
	salvageEvicted = Rule{Kind: "salvage-evicted", Severity: Warning, doc: "operating/salvage.md#runbook",
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Evicted, "has evicted %d record(s) in %d salvaged range(s)", b.SalvageCauses.Evicted...)
		},
		remedy: evictedRemedy}
)

const evictedRemedy = "Find their offsets and any other copy with `ringlog salvage list`, then drop each by its id to acknowledge the loss."

func countSalvage(c adminwire.SalvageCount, format string, causes ...string) string {
	return when(c.Entries > 0, format+"%s", c.Records, c.Entries, because(causes))
}

func heldLogs(b *Broker) (found []finding) {
	add := func(logs int, why, remedy string, first step) {
		if logs > 0 {
			found = append(found, finding{fmt.Sprintf("keeps %d removed log(s) %s", logs, why), remedy,
				[]fix{lossless("", first, wait("the broker sets the records aside"))}})
		}
	}
	c := b.Salvage
	add(c.Uncompared, "that it cannot compare with their partitions' leaders",
		"Give a reachable leader to the partitions that `ringlog salvage list` names.",
		manual("give those partitions a leader"))
	add(c.LeaderDamaged, "whose partitions' leaders have corrupt records",
		"Export their records with the command that `ringlog salvage list` gives, then follow the remedy for records-unreadable.",
		manual("export their records, then follow the remedy for records-unreadable"))
	add(c.Held-c.Uncompared-c.LeaderDamaged, "with records that it cannot set aside",
		"Free disk space or raise ringlog.salvage.max.bytes, until `ringlog salvage list` shows no held log.",
		manual("free disk space, or raise ringlog.salvage.max.bytes").On(b.ID))
	return found
}

func salvagedFixes(s subject) []fix {
	return []fix{
		lossless("none is of a compacted topic, where they would overwrite newer values", run("salvage", "replay", "--all", "--execute")),
		lossless("that leaves out open transactions, and you know that they were committed", run("salvage", "replay", "--all", "--execute", "--open-transactions", "replay")),
		// It has no count, because the entries of different brokers may overlap.
		lossy("they cannot be replayed, or you have exported them",
			fmt.Sprintf("all salvage of the cluster, with %d unresolved record(s) on broker %d", s.broker.Salvage.Unresolved.Records, s.broker.ID),
			run("salvage", "drop", "--all", "--execute")),
	}
}

// lostSalvage has one finding, because one command acknowledges evicted and missing entries.
func lostSalvage(b *Broker) []finding {
	lost, missing := b.Salvage.Lost, b.Salvage.Missing
	drop := run("salvage", "drop", "--execute", "--id", strings.Join(b.SalvageLostIDs, ","))
	switch {
	case lost.Entries == 0:
		return nil
	case missing.Entries > 0:
		what := fmt.Sprintf("%d salvaged range(s) or unlisted log(s), with at least %d record(s)", lost.Entries, lost.Records)
		return []finding{{"cannot find " + what + " that nobody had replayed or given up",
			"If you still have their disk, start its node with it, and otherwise drop each id that `ringlog salvage list` shows as missing.",
			[]fix{lossless("you still have the disk", manual("start its node with that disk, and follow the error if startup fails")), lossy("it is lost for good", what, drop)}}}
	}
	evicted := counted(lossy("no other broker has a copy", fmt.Sprintf("%d record(s) that were evicted already", lost.Records), drop), lost.Records)
	if len(b.SalvageLostIDs) == 0 {
		evicted = lossless("", manual("run ringlog salvage drop --execute with the --id of each evicted range"))
	}
	return []finding{{countSalvage(lost, "has evicted %d record(s) in %d salvaged range(s) that nobody had replayed or given up", b.SalvageCauses.Lost...),
		evictedRemedy, []fix{evicted}}}
}
