package health

import (
	"fmt"
	"path/filepath"

	"ringlog/internal/base/features"
)

var remoteUnreadable = Rule{Kind: "tier-records-unreadable", Severity: Critical, Unhealthy: true, findings: func(b *Broker) (found []finding) {
	for _, f := range b.TierUnreadable {
		found = append(found, finding{fmt.Sprintf("cannot read offsets %d to %d of %s-%d from tiered storage", f.From, f.To-1, f.Topic, f.Partition), remoteRemedy(f), remoteFixes(f)})
	}
	return found
}}

// TierStoreUnchecked is a problem that every startup with a tiered store has briefly.
const TierStoreUnchecked Kind = "tier-store-unchecked"

var remoteUnchecked = Rule{Kind: TierStoreUnchecked, Severity: Warning, Unhealthy: true,
	broker: func(_ *Facts, b *Broker) string {
		return when(b.TierUnchecked, "has not finished comparing its tiered store with the metadata since it started")
	},
	fixes:  always(lossless("", wait("the broker has compared them")), lossless("its log says that tiered storage is unavailable", manual("restore access to the store"))),
	remedy: "The store may have records that no topic serves. Wait. If this lasts, check the store, the network and the credentials: the broker's log has the error."}

var remoteIDChanged = Rule{Kind: "tier-cluster-id-changed", Severity: Warning, findings: func(b *Broker) []finding {
	if b.TierNewIDFile == "" {
		return nil
	}
	dir := filepath.Dir(b.TierNewIDFile)
	aside, dismiss := "move metadata.db out of "+dir, "delete "+b.TierNewIDFile
	const setID = "set --cluster-id to the former id, which is the name of the broker's earlier directory in the store"
	const loss = "the users, ACLs, settings and group offsets since the last reset, and access to what was uploaded under the new id"
	reset := features.ResetStep(dir, "")
	remedy := fmt.Sprintf("If it had tiered topics, stop it, %s, run %s, %s, and start it. That loses %s. Never use the id of another cluster that shares the store. "+
		"If it had none, %s and restart.", aside, reset, setID, loss, dismiss)
	reset.Command = append(reset.Command, "--yes")
	return []finding{{"lost its cluster id, and does not see what it uploaded to tiered storage before that", remedy, []fix{
		lossless("it had no tiered topic", manual(dismiss).On(b.ID), do(features.ActionRestart, b.ID)),
		lossy("it had tiered topics", loss, do(features.ActionStop, b.ID), manual(aside).On(b.ID), reset.On(b.ID), manual(setID).On(b.ID), do(features.ActionStart, b.ID)),
	}}}
}}

func remoteRemedy(f features.RemoteFault) string {
	const acceptLoss = "`ringlog tier take --accept-loss`, which drops what the store lacks."
	switch f.Cause {
	case features.RemoteOutdated:
		return "The store has a later state of the partition than the metadata, as after a restore. If no other copy of the cluster uses it, run `ringlog tier take`."
	case features.RemoteMissing:
		return fmt.Sprintf("The store lacks %s. Check the mount and ringlog.remote.url, or restore the object. If it is lost and no other copy of the cluster uses the store, run %s", f.Detail, acceptLoss)
	case features.RemoteCorrupt:
		return fmt.Sprintf("The object %s is corrupt or truncated. Restore it. Otherwise move it out of the store and run %s", f.Detail, acceptLoss)
	case features.RemoteGap:
		return fmt.Sprintf("They are in neither tier. If `ringlog tier held` lists them, the leader is copying them back. Otherwise consumers skip them after the next upload, which a new record starts unless remote.log.copy.disable is set. "+
			"Or delete all records before the local ones with `ringlog topic trim %s --partition %d --to %d`.", f.Topic, f.Partition, f.To)
	}
	return fmt.Sprintf("Check the store, the network and the credentials: %s", f.Detail)
}

func remoteFixes(f features.RemoteFault) []fix {
	offsets, acceptLoss := fmt.Sprintf("offsets %d to %d of %s-%d", f.From, f.To-1, f.Topic, f.Partition), run("tier", "take", "--accept-loss")
	const lost, others = "it is lost and no other copy of the cluster uses the store", ", and all other remote records that the store lacks and no broker has"
	switch f.Cause {
	case features.RemoteOutdated:
		return []fix{lossless("no other copy of the cluster uses the store", run("tier", "take"))}
	case features.RemoteMissing:
		return []fix{lossless("", manual("mount the store or restore "+f.Detail)), lossy(lost, offsets+others, acceptLoss)}
	case features.RemoteCorrupt:
		return []fix{lossless("", manual("restore "+f.Detail)), lossy(lost, offsets+others, manual("move "+f.Detail+" out of the store"), acceptLoss)}
	case features.RemoteGap:
		trim := runOn([]string{f.Topic}, "topic", "trim", "--partition", fmt.Sprint(f.Partition), "--to", fmt.Sprint(f.To), "--yes")
		return []fix{lossless("`ringlog tier held` lists them", wait("the leader copies them back")),
			lossy("it does not", fmt.Sprintf("all records of %s-%d below offset %d", f.Topic, f.Partition, f.To), trim)}
	}
	return []fix{lossless("", manual("restore access to the store"))}
}
