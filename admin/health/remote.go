package health

import (
	"fmt"

	"ringlog/internal/adminwire"
)

var remoteUnreadable = Rule{Kind: "tier-records-unreadable", Severity: Critical, Unhealthy: true, doc: "operating/tiering.md#unreadable-records", findings: func(b *Broker) (found []finding) {
	for _, f := range b.TierUnreadable {
		cause, remedy := explainRemoteFault(f)
		found = append(found, finding{fmt.Sprintf("cannot read offsets %d to %d of %s-%d from tiered storage%s", f.From, f.To-1, f.Topic, f.Partition, when(cause != "", ": %s", cause)), remedy, remoteFixes(f)})
	}
	return found
}}

// TierStoreUnchecked is a problem that every startup with a tiered store has briefly.
const TierStoreUnchecked Kind = "tier-store-unchecked"

var remoteUnchecked = Rule{Kind: TierStoreUnchecked, Severity: Warning, Unhealthy: true, doc: "operating/troubleshooting.md#tiered-storage",
	broker: func(_ *Facts, b *Broker) string {
		return when(b.TierUnchecked, "has not finished comparing its tiered store with the metadata since it started")
	},
	fixes:  always(lossless("", wait("the broker has compared them")), lossless("its log says that tiered storage is unavailable", manual("restore access to the store"))),
	remedy: "Wait, and if this lasts check access to the store with `ringlog tier status`."}

var remoteIDChanged = Rule{Kind: "tier-cluster-id-changed", Severity: Warning, Unhealthy: true, doc: "operating/recovery.md#a-lost-cluster-id", findings: func(b *Broker) []finding {
	if b.TierNewIDFile == "" {
		return nil
	}
	const export = "save the output of `ringlog tier export --cluster-id ID`, where ID is the former id and names a directory in the store"
	dismiss, restart := manual("delete "+b.TierNewIDFile).On(b.ID), do(adminwire.ActionRestart, b.ID)
	remedy := fmt.Sprintf("Save any tiered records with `ringlog tier export --cluster-id ID` and the former id, then delete %s and restart.", b.TierNewIDFile)
	return []finding{{"lost its cluster id, and does not see what it uploaded to tiered storage before that", remedy, []fix{
		lossless("it had tiered topics", manual(export), dismiss, restart),
		lossless("it had no tiered topic", dismiss, restart),
	}}}
}}

const storeAccessRemedy = "Check the store, the network and the credentials with `ringlog tier status`."

func explainRemoteFault(f adminwire.RemoteFault) (cause, remedy string) {
	switch f.Cause {
	case adminwire.RemoteOutdated:
		return "the store has a later state of the partition than the metadata", "If no other copy of the cluster uses the store, run `ringlog tier take`."
	case adminwire.RemoteMissing:
		return "the store lacks " + f.Detail, "Mount the store or restore the object or, if it is lost and no other copy of the cluster uses the store, run `ringlog tier take --accept-loss`."
	case adminwire.RemoteCorrupt:
		return "the object " + f.Detail + " is corrupt or truncated", "Restore the object, or move it out of the store and run `ringlog tier take --accept-loss`."
	case adminwire.RemoteGap:
		return "they are in neither tier", "Check whether `ringlog tier held` lists them, in which case the leader is copying them back."
	}
	return f.Detail, storeAccessRemedy
}

func remoteFixes(f adminwire.RemoteFault) []fix {
	offsets, acceptLoss := fmt.Sprintf("offsets %d to %d of %s-%d", f.From, f.To-1, f.Topic, f.Partition), run("tier", "take", "--accept-loss")
	const lost, others = "it is lost and no other copy of the cluster uses the store", ", and all other remote records that the store lacks and no broker has"
	switch f.Cause {
	case adminwire.RemoteOutdated:
		return []fix{lossless("no other copy of the cluster uses the store", run("tier", "take"))}
	case adminwire.RemoteMissing:
		return []fix{lossless("", manual("mount the store or restore "+f.Detail)), lossy(lost, offsets+others, acceptLoss)}
	case adminwire.RemoteCorrupt:
		return []fix{lossless("", manual("restore "+f.Detail)), lossy(lost, offsets+others, manual("move "+f.Detail+" out of the store"), acceptLoss)}
	case adminwire.RemoteGap:
		trim := runOn([]string{f.Topic}, "topic", "trim", "--partition", fmt.Sprint(f.Partition), "--to", fmt.Sprint(f.To), "--yes")
		return []fix{lossless("`ringlog tier held` lists them", wait("the leader copies them back")),
			lossy("it does not", offsets+", which no tier has", manual(fmt.Sprintf("produce a record to %s-%d unless it gets writes", f.Topic, f.Partition)), wait("consumers skip them after the next upload")),
			lossy("it does not, and you cannot wait for an upload", fmt.Sprintf("all records of %s-%d below offset %d", f.Topic, f.Partition, f.To), trim)}
	}
	return []fix{lossless("", manual("restore access to the store"))}
}
