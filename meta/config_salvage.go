package meta

var salvageConfigs = []*ConfigKey{
	{Name: "ringlog.salvage.max.bytes", Type: ConfigLong, Default: "10737418240", check: atLeast(1), Dynamic: true, feature: FeatureSalvage,
		Documentation: "Bytes of salvage that this broker keeps; the oldest entries are evicted first. A replica with more than this to set aside keeps its files."},
	{Name: "ringlog.salvage.retention.ms", Type: ConfigLong, Default: "604800000", check: atLeast(1), Dynamic: true, feature: FeatureSalvage,
		Documentation: "How long this broker keeps salvage, in milliseconds of the cluster's agreed time."},
}
