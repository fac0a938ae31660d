package health

import (
	"fmt"
	"strings"

	"ringlog/internal/base/features"
)

// The rules about salvage. Their kinds contain "salvage", by which the console links them to its page.
var (
	recordsSalvaged = Rule{Kind: "records-salvaged", Severity: Critical, Unhealthy: true, fixes: salvagedFixes,
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Unresolved, "has set aside %d record(s) in %d range(s) as salvage")
		},
		remedy: "They may have been acknowledged, and consumers cannot read them. `ringlog salvage list` shows them. Append them to their partitions with `ringlog salvage replay --all --execute`, or save them with `ringlog salvage export --all` and then run `ringlog salvage drop --all --execute`. An entry with the reason lost-outcome may have been aborted: if it was committed, replay it with --open-transactions replay."}
	salvageHeld        = Rule{Kind: "salvage-held", Severity: Critical, Unhealthy: true, findings: heldLogs}
	salvageLost        = Rule{Kind: "salvage-lost", Severity: Critical, Unhealthy: true, findings: lostSalvage}
	salvageUnconfirmed = Rule{Kind: "salvage-unconfirmed", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Unconfirmed, "keeps %d record(s) in %d salvaged range(s) whose replay is not confirmed")
		},
		remedy: "A user who may not drop them has reported their replay. As one with Delete on the topic or Alter on the cluster, run `ringlog salvage replay --all --execute`, which appends only what is missing. If they were replayed into another topic, add the same --to."}
	salvageAccepted = Rule{Kind: "salvage-accepted", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Accepted, "keeps %d record(s) that were given up or are presumed uncommitted, in %d salvaged range(s)")
		},
		remedy: "This broker acknowledged them with acks=1 and the next leader lacks them, an unclean election or a trim gave them up, their transaction was aborted without a known outcome, a repair replaced them with a compacted copy, their leader deleted them for a reason that this broker could not confirm, or a crash interrupted their write before they were known to be committed. If disks were restored from snapshots, they may have been acknowledged. `ringlog salvage list` shows them. Until they are evicted you can run `ringlog salvage replay` or `ringlog salvage export`; `ringlog salvage drop` deletes them."}
	salvageEvicted = Rule{Kind: "salvage-evicted", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return countSalvage(b.Salvage.Evicted, "has evicted %d record(s) in %d salvaged range(s)")
		},
		remedy: "They exceeded ringlog.salvage.max.bytes, ringlog.salvage.retention.ms or the free space. `ringlog salvage list` shows their offsets, and any copy on another broker. Acknowledge each with `ringlog salvage drop --execute --id ID`."}
)

func countSalvage(c features.SalvageCount, format string) string {
	return when(c.Entries > 0, format, c.Records, c.Entries)
}

func heldLogs(b *Broker) (found []finding) {
	add := func(logs int, why, remedy string, first step) {
		if logs > 0 {
			found = append(found, finding{fmt.Sprintf("keeps %d removed log(s) %s", logs, why), "`ringlog salvage list` names them. " + remedy + " The broker keeps trying.",
				[]fix{lossless("", first, wait("the broker sets the records aside"))}})
		}
	}
	c := b.Salvage
	add(c.Uncompared, "that it cannot compare with their partitions' leaders",
		"They may have records that the other replicas lack. Start the brokers of those partitions, or restore the network to them. If a partition stays without a leader, follow the remedy for partitions-offline.",
		manual("give those partitions a leader"))
	add(c.LeaderDamaged, "whose partitions' leaders have corrupt records",
		"They may have the only intact copy. Export their records with the command that the list gives, then follow the remedy for records-unreadable.",
		manual("export their records, then follow the remedy for records-unreadable"))
	add(c.Held-c.Uncompared-c.LeaderDamaged, "with records that it cannot set aside",
		"The partitions lack those records. Finish an upgrade with `ringlog cluster upgrade finalize`, or free disk space.",
		finalize)
	if c.Held > c.Uncompared+c.LeaderDamaged {
		last := &found[len(found)-1]
		last.fixes[0].When = "an upgrade is not finalized"
		last.fixes = append(last.fixes, lossless("it is", manual("free disk space, or raise ringlog.salvage.max.bytes").On(b.ID)))
	}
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
	const acknowledge = "`ringlog salvage list` shows their offsets, and any copy on another broker. Acknowledge each loss with `ringlog salvage drop --execute --id ID`."
	lost, missing := b.Salvage.Lost, b.Salvage.Missing
	drop := run("salvage", "drop", "--execute", "--id", strings.Join(b.SalvageLostIDs, ","))
	switch {
	case lost.Entries == 0:
		return nil
	case missing.Entries > 0:
		what := fmt.Sprintf("%d salvaged range(s) or unlisted log(s), with at least %d record(s)", lost.Entries, lost.Records)
		return []finding{{"cannot find " + what + " that nobody had replayed or given up",
			"They may have been acknowledged. Their disk is unmounted, replaced or restored, or their broker was removed. If you still have that disk, start its node with it. " + acknowledge,
			[]fix{lossless("you still have the disk", manual("start its node with that disk, and follow the error if startup fails")), lossy("it is lost for good", what, drop)}}}
	}
	evicted := counted(lossy("no other broker has a copy", fmt.Sprintf("%d record(s) that were evicted already", lost.Records), drop), lost.Records)
	if len(b.SalvageLostIDs) == 0 {
		evicted = lossless("", manual("run ringlog salvage drop --execute with the --id of each evicted range"))
	}
	return []finding{{countSalvage(lost, "has evicted %d record(s) in %d salvaged range(s) that nobody had replayed or given up"),
		"They may have been acknowledged, and exceeded ringlog.salvage.max.bytes, ringlog.salvage.retention.ms or the free space. " + acknowledge, []fix{evicted}}}
}
