package meta

import "strconv"

const remoteStorageEnable = "remote.storage.enable"

var brokerTierConfigs = []*ConfigKey{
	{Name: "ringlog.remote.url", Type: ConfigString,
		Documentation: "Location of tiered storage, the same on all brokers: s3://bucket/prefix or file:///directory."},
	{Name: "ringlog.remote.endpoint", Type: ConfigString,
		Documentation: "URL of an S3-compatible server. Empty means Amazon S3."},
	{Name: "ringlog.remote.region", Type: ConfigString,
		Documentation: "Region of the bucket. Empty starts with AWS_REGION or AWS_DEFAULT_REGION, and follows the server if it names another."},
	{Name: "ringlog.remote.credentials", Type: ConfigString, Default: "env", check: oneOf("env", "file", "iam"),
		Documentation: "Source of S3 credentials: env (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY), file (the AWS credentials file) or iam (the role of the instance or pod)."},
	{Name: "ringlog.remote.cache.bytes", Type: ConfigLong, Default: "67108864", check: atLeast(16 << 20),
		Documentation: "Memory for records read from tiered storage, in addition to the memory budget."},
	{Name: "remote.log.manager.task.interval.ms", Type: ConfigLong, Default: "5000", check: between(1, 1<<31-1),
		Documentation: "How often a leader uploads sealed segments and applies retention to tiered topics, in milliseconds."},
	{Name: "remote.log.manager.copy.max.bytes.per.second", Type: ConfigLong, Default: maxLong, check: atLeast(1), Dynamic: true,
		Documentation: "Bytes per second that this broker uploads to tiered storage."},
	{Name: "remote.log.manager.fetch.max.bytes.per.second", Type: ConfigLong, Default: maxLong, check: atLeast(1), Dynamic: true,
		Documentation: "Bytes per second that this broker downloads from tiered storage."},
}

// TierConfig holds a topic's tiered storage settings. It is zero unless Enabled.
type TierConfig struct {
	Enabled      bool  // remote.storage.enable
	CopyDisabled bool  // remote.log.copy.disable
	LocalMillis  int64 // local.retention.ms; -1 is no limit
	LocalBytes   int64 // local.retention.bytes; -1 is no limit
}

func (v configReader) tier() TierConfig {
	if !v.boolean(remoteStorageEnable) {
		return TierConfig{}
	}
	return TierConfig{true, v.boolean("remote.log.copy.disable"), v.local("retention.ms"), v.local("retention.bytes")}
}

// local reads the local variant of a retention setting, where -2 stands for the setting itself.
func (v configReader) local(name string) int64 {
	if value := v.integer("local." + name); value != -2 {
		return value
	}
	return max(v.integer(name), -1)
}

// checkTier rejects topic configurations that cannot work with tiered storage.
func (d *Defaults) checkTier(configs map[string]string) error {
	v := configReader{d, configs}
	if !v.boolean(remoteStorageEnable) {
		return nil
	}
	if key, _ := BrokerConfigKey("ringlog.remote.url"); d.DescribeBroker(key).Value == "" {
		return &ConfigError{remoteStorageEnable, "true", "tiered storage is off; set ringlog.remote.url on every broker"}
	}
	if d.Topic(&Topic{Configs: configs}).Compact {
		return &ConfigError{remoteStorageEnable, "true", "a compacted topic cannot use tiered storage"}
	}
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if local, total := v.local(name), v.integer(name); total >= 0 && (local < 0 || local > total) {
			return &ConfigError{"local." + name, strconv.FormatInt(local, 10), "it exceeds " + name + ", which is " + v.text(name)}
		}
	}
	return nil
}

// checkTierDisabled rejects turning tiered storage off without consent to delete the remote records.
func (d *Defaults) checkTierDisabled(before, after map[string]string) error {
	was, is := configReader{d, before}, configReader{d, after}
	if !was.boolean(remoteStorageEnable) || is.boolean(remoteStorageEnable) || is.boolean("remote.log.delete.on.disable") {
		return nil
	}
	return &ConfigError{remoteStorageEnable, "false",
		"this deletes the remote records; confirm with remote.log.delete.on.disable=true, or keep them with remote.log.copy.disable=true"}
}
