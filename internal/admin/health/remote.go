package health

import (
	"fmt"

	"ringlog/internal/base/features"
)

var remoteUnreadable = Rule{Kind: "tier-records-unreadable", Severity: Critical, Unhealthy: true, findings: func(b *Broker) (found []finding) {
	for _, f := range b.TierUnreadable {
		found = append(found, finding{fmt.Sprintf("cannot read offsets %d to %d of %s-%d from tiered storage", f.From, f.To-1, f.Topic, f.Partition), remoteRemedy(f), remoteFixes(f)})
	}
	return found
}}

var remoteUnchecked = Rule{Kind: "tier-store-unchecked", Severity: Warning, Unhealthy: true,
	broker: func(_ *Facts, b *Broker) string {
		return when(b.TierUnchecked, "has not finished comparing its tiered store with the metadata since it started")
	},
	fixes:  always(lossless("", wait("the broker has compared them")), lossless("its log says that tiered storage is unavailable", manual("restore access to the store"))),
	remedy: "The store may have records that no topic serves. Wait. If this lasts, check the store, the network and the credentials: the broker's log has the error."}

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
