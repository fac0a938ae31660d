package meta

// TableSize is how many entries a table of the metadata has, and at how many it rejects new ones.
type TableSize struct {
	Name       string
	Count, Max int
}

// TableSizes describes the bounded tables that can fill up over time. The replicas are those of the given broker.
func (i *Image) TableSizes(broker int32) []TableSize {
	access, sources := i.Access(), 0
	for _, s := range i.copySources { // the sum is the same in any order
		sources += len(s.names)
	}
	return []TableSize{
		{"replicas", i.replicas[broker], PartitionsPerBrokerMax},
		{"group_configs", len(i.groupConfigs), GroupsWithConfigsMax},
		{"queue_starts", i.queueStarts.size, queueStartsMax},
		{"dead_letter_sources", sources, copySourcesMax},
		{"acls", len(access.ACLs), accessEntriesMax},
		{"credentials", len(access.Credentials), accessEntriesMax},
		{"quotas", len(access.Quotas), accessEntriesMax},
		{"delegation_tokens", len(access.Tokens), tokensMax},
		{"salvage_records", len(i.salvageRecords), SalvageRecordsMax},
	}
}
