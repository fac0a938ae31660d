package health

import (
	"fmt"

	"ringlog/internal/base/features"
)

var remoteUnreadable = Rule{Kind: "tier-records-unreadable", Severity: Critical, Unhealthy: true, findings: func(b *Broker) (found []finding) {
	for _, f := range b.TierUnreadable {
		found = append(found, finding{fmt.Sprintf("cannot read offsets %d to %d of %s-%d from tiered storage", f.From, f.To-1, f.Topic, f.Partition), remoteRemedy(f)})
	}
	return found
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
