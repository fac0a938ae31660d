package meta

import "ringlog/internal/base/limits"

// TableUses describes the bounded tables that can fill up over time. The replicas are those of the given broker.
func (i *Image) TableUses(broker int32) []limits.Use {
	access, sources := i.Access(), 0
	for _, s := range i.copySources { // the sum is the same in any order
		sources += len(s.names)
	}
	return []limits.Use{
		{Table: limits.Replicas, Used: int64(i.replicas[broker]), Max: PartitionsPerBrokerMax},
		{Table: limits.GroupConfigs, Used: int64(len(i.groupConfigs)), Max: groupsWithConfigsMax},
		{Table: limits.QueueStarts, Used: int64(i.queueStarts.size), Max: queueStartsMax},
		{Table: limits.DeadLetterSources, Used: int64(sources), Max: copySourcesMax},
		{Table: limits.ACLs, Used: int64(len(access.ACLs)), Max: accessEntriesMax},
		{Table: limits.Credentials, Used: int64(len(access.Credentials)), Max: accessEntriesMax},
		{Table: limits.Quotas, Used: int64(len(access.Quotas)), Max: accessEntriesMax},
		{Table: limits.DelegationTokens, Used: int64(len(access.Tokens)), Max: tokensMax},
		{Table: limits.SalvageRecords, Used: int64(len(i.salvageRecords)), Max: SalvageRecordsMax},
	}
}
