package server

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/units"
	"ringlog/meta"
)

// Setting is one thing that flags and the file can set.
type Setting struct {
	// Name is the flag's name and the file's key.
	Name string
	// Kafka is Kafka's name for the same, which works too; "" when it has none.
	Kafka string
	// Default is what holds when it is not set, as text for people.
	Default string
	// ClusterDefault replaces Default in a cluster, unless it is "".
	ClusterDefault string
	// Documentation is one or two sentences.
	Documentation string

	// set puts a value into a Config; nil for what is one of Config.Broker.
	set func(c *Config, value string) error
}

// coldSetting is the name of Config.ColdBytes as a setting.
const coldSetting = "ringlog.cold.bytes"

// journalSetting is the name of Config.JournalBytes as a setting.
const journalSetting = "ringlog.journal.bytes"

// Names of settings that messages mention.
const (
	networkEngineSetting = "ringlog.network.engine"
	networkLoopsSetting  = "ringlog.network.loops"
)

// diskFreeSetting is the name of Config.DiskFreeBytesMin as a setting.
const diskFreeSetting = "ringlog.disk.free.min.bytes"

// Names of the settings of what is read again in the background.
const (
	scrubRateSetting     = "ringlog.scrub.bytes.per.second"
	scrubIntervalSetting = "ringlog.scrub.interval.ms"
)

// Names of the settings that bound what is exported.
const (
	metricTopicsSetting     = "ringlog.metrics.topics.max"
	metricPartitionsSetting = "ringlog.metrics.partitions.max"
)

// groupsSetting is the name of Config.GroupsBytes as a setting.
const groupsSetting = "ringlog.groups.bytes"

// lagIntervalSetting is the name of Config.LagInterval as a setting.
const lagIntervalSetting = "ringlog.lag.interval.ms"

// ownSettings are the settings that are fields of Config.
var ownSettings = append([]Setting{
	{Name: "data-dir", Kafka: "log.dirs", Default: "./data",
		Documentation: "Directory for all stored data, or a comma-separated list with one directory for each disk.",
		set:           (*Config).setDataDir},
	{Name: metadataDirSetting, Default: "the first of data-dir",
		Documentation: "Directory for the node's identity and the cluster's metadata. A startup moves them there from their last directory, which must still be mounted. The node stops if it fails.",
		set:           func(c *Config, value string) error { c.MetadataDir = value; return nil }},
	{Name: "kafka-addr", Kafka: "listeners", Default: "127.0.0.1:9092",
		Documentation: "Kafka listeners: host:port, or a comma-separated list of NAME://host:port. An empty host binds all interfaces.",
		set:           func(c *Config, value string) error { c.KafkaAddr = value; return nil }},
	{Name: "advertised-addr", Kafka: "advertised.listeners", Default: "the listener's address",
		Documentation: "Addresses that clients are told to connect to: host:port, or NAME://host:port for each listener.",
		set:           func(c *Config, value string) error { c.AdvertisedAddr = value; return nil }},
	{Name: protocolMapSetting, Default: "the listener's name",
		Documentation: "Security protocol of each named listener, such as INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT.",
		set:           func(c *Config, value string) error { c.ListenerProtocols = value; return nil }},
	{Name: controllerListenersSetting, Default: "none",
		Documentation: "Entries of listeners that are reserved for traffic between brokers and do not serve clients.",
		set:           func(c *Config, value string) error { c.ControllerListenerNames = value; return nil }},
	{Name: nativeAddrSetting, Default: "off",
		Documentation: "Listener for the native protocol, as host:port.",
		set:           func(c *Config, value string) error { c.NativeAddr = value; return nil }},
	{Name: nativeAdvertisedSetting, Default: "the listener's address",
		Documentation: "Address that native clients are told to connect to. A wildcard native-addr defaults to the host of advertised-addr.",
		set:           func(c *Config, value string) error { c.NativeAdvertisedAddr = value; return nil }},
	{Name: "admin-addr", Default: "127.0.0.1:9644",
		Documentation: "HTTP address for metrics and health checks: host:port, or off.",
		set:           func(c *Config, value string) error { c.AdminAddr = value; return nil }},
	{Name: "admin-allow-remote", Default: "false",
		Documentation: "Allow a non-loopback admin-addr. Without ACLs or SASL, the admin API is open.",
		set:           func(c *Config, value string) error { return setBoolean(&c.AdminAllowRemote, value) }},
	{Name: adminHostsSetting, Default: "none",
		Documentation: "Host names under which browsers reach admin-addr, besides localhost, the machine's name and advertised names. Comma-separated; *.example.com matches subdomains.",
		set:           func(c *Config, value string) error { c.AdminHosts = value; return nil }},
	{Name: adminPublicURLSetting, Default: "none",
		Documentation: "The URL under which a reverse proxy publishes admin-addr, such as https://ops.example.com/ringlog.",
		set:           func(c *Config, value string) error { c.AdminPublicURL = value; return nil }},
	{Name: adminStrictSetting, Default: "false",
		Documentation: "Apply the console's rules for host names, login and encryption to every client of admin-addr, including scrapers.",
		set:           func(c *Config, value string) error { return setBoolean(&c.AdminStrict, value) }},
	{Name: adminCertSetting, Default: "false",
		Documentation: "Require a client certificate on admin-addr, except for the status of health checks. It needs admin-strict, and ssl.client.auth=requested on the ADMIN listener.",
		set:           func(c *Config, value string) error { return setBoolean(&c.AdminRequireCertificate, value) }},
	{Name: adminProxySetting, Default: "false",
		Documentation: "Declare that a proxy in front of admin-addr terminates TLS, which allows remote logins over plain HTTP.",
		set:           func(c *Config, value string) error { return setBoolean(&c.AdminTLSProxy, value) }},
	{Name: adminAnyoneSetting, Default: "false",
		Documentation: "Let anyone who reaches a non-loopback admin-addr without login read records and make changes.",
		set:           func(c *Config, value string) error { return setBoolean(&c.AdminAllowAnyone, value) }},
	{Name: schemaRegistrySetting, Default: "none",
		Documentation: "URL of a schema registry with which the console decodes Avro, Protobuf and JSON Schema records. It may include user:password@.",
		set:           func(c *Config, value string) error { c.SchemaRegistry = value; return nil }},
	{Name: "profiling", Default: "false",
		Documentation: "Serve Go profiles at /debug/pprof/ on admin-addr.",
		set:           func(c *Config, value string) error { return setBoolean(&c.Profiling, value) }},
	{Name: "io", Default: IOAuto,
		Documentation: "Disk I/O backend: uring, portable, auto (uring if available), or giouring (io_uring through that library; in releases and in binaries built with make).",
		set:           func(c *Config, value string) error { c.IO = value; return nil }},
	{Name: "shards", Default: "one per four cores, limited by memory",
		Documentation: "Number of storage engine threads. Each disk uses one, and more only while a thread is saturated. Can be changed between restarts.",
		set: func(c *Config, value string) (err error) {
			if c.Shards, err = strconv.Atoi(value); err != nil {
				return fmt.Errorf("%q is not a number", value)
			}
			return nil
		}},
	{Name: placementSetting, Default: placeByLoad,
		Documentation: "How a disk's partitions are divided among its shards: load (as few shards as the load needs), even (all shards, which costs more fsyncs) or random (moves partitions all the time, for tests).",
		set:           func(c *Config, value string) error { c.ShardPlacement = value; return nil }},
	{Name: networkEngineSetting, Default: NetworkLoop,
		Documentation: "Network engine: loop (event loops; busy connections move to their own goroutines), gnet (the same, but always on gnet's loops, which are not pinned to CPUs) or stream (goroutines for every connection).",
		set:           func(c *Config, value string) error { c.NetworkEngine = value; return nil }},
	{Name: networkLoopsSetting, Default: "one for every two cores, 32 at most",
		Documentation: "Number of network event loops per listener. A CPU list or a low limit of open files lowers the default.",
		set: func(c *Config, value string) (err error) {
			if c.NetworkLoops, err = strconv.Atoi(value); err != nil {
				return fmt.Errorf("%q is not a number", value)
			}
			return nil
		}},
	{Name: affinitySetting, Default: "off",
		Documentation: "Pin shards and event loops to CPUs and keep their memory on the same NUMA node: off, auto, or a CPU list such as 2-5,8. Needs Linux. On two cores shared with the load it gained nothing, and cost 15 to 40 % of the peak rate.",
		set:           func(c *Config, value string) error { c.CPUAffinity = value; return nil }},
	{Name: zeroCopySetting, Default: "true",
		Documentation: "Send cached records of busy partitions to plaintext consumers and followers without copying them. Needs Linux and transparent huge pages.",
		set: func(c *Config, value string) error {
			var enabled bool
			err := setBoolean(&enabled, value)
			c.DisableZeroCopy = !enabled
			return err
		}},
	{Name: "memory", Default: "a quarter of RAM, 256MiB to 4GiB",
		Documentation: "Memory budget for requests, cached records and indexes, such as 512MiB.",
		set: func(c *Config, value string) (err error) {
			c.MemoryBytes, err = units.Bytes(value)
			return err
		}},
	{Name: "ringlog.tail.prefault", Default: "false",
		Documentation: "Make the whole tail cache resident in the background after startup. Otherwise it grows with use, and a burst that outruns the page faults evicts records early.",
		set:           func(c *Config, value string) error { return setBoolean(&c.PrefaultTail, value) }},
	{Name: spareRAMSetting, Default: "seven eighths of the RAM, less memory",
		Documentation: "Limit of the cache of records in RAM outside the memory budget. The kernel takes it back under pressure, as it does page cache, but it counts as resident until then. 0 turns it off.",
		set: func(c *Config, value string) (err error) {
			if c.SpareRAMBytes, err = units.Bytes(value); err == nil && c.SpareRAMBytes == 0 {
				c.SpareRAMBytes = SpareRAMOff
			}
			return err
		}},
	{Name: coldSetting, Default: "a quarter of memory",
		Documentation: "Part of the memory budget for disk reads, read-ahead and their cache. From a quarter of memory up, it includes the sixteenth of memory that holds indexes. When reads use all of it, fetches of lagging consumers queue.",
		set: func(c *Config, value string) (err error) {
			c.ColdBytes, err = units.Bytes(value)
			return err
		}},
	{Name: journalSetting, Default: "a quarter of the tail cache, 32MiB to 512MiB per shard",
		Documentation: "Size of each shard's commit journal (write-ahead log), preallocated on disk. By default the shards divide that quarter, but the first shard of a disk gets as much as if it were alone. Also limits the data in memory that is not yet in a segment. 0 disables the journal.",
		set: func(c *Config, value string) (err error) {
			if c.JournalBytes, err = units.Bytes(value); err == nil && c.JournalBytes == 0 {
				c.JournalBytes = JournalOff
			}
			return err
		}},
	{Name: diskFreeSetting, Default: "1GiB or 2 % of the disk, whichever is more, but at most 10 % of it",
		Documentation: "Minimum free disk space. Below it, produce requests that need new space fail with KAFKA_STORAGE_ERROR until space is freed; other requests still work. 0 disables the check.",
		set: func(c *Config, value string) (err error) {
			if c.DiskFreeBytesMin, err = units.Bytes(value); err == nil && c.DiskFreeBytesMin == 0 {
				c.DiskFreeBytesMin = DiskFreeOff
			}
			return err
		}},
	{Name: scrubRateSetting, Default: "8MiB",
		Documentation: "Read rate of the low-priority scrubber, which detects and quarantines corrupt data. 0 disables scrubbing.",
		set: func(c *Config, value string) (err error) {
			if c.ScrubBytesPerSecond, err = units.Bytes(value); err == nil && c.ScrubBytesPerSecond == 0 {
				c.ScrubBytesPerSecond = ScrubOff
			}
			return err
		}},
	{Name: scrubIntervalSetting, Default: "604800000 (a week)",
		Documentation: "Interval between the starts of two scrub passes, in milliseconds.",
		set:           func(c *Config, value string) error { return setMillis(&c.ScrubInterval, value) }},
	{Name: groupsSetting, Default: "a quarter of memory, at least 64MiB to 256MiB by RAM",
		Documentation: "Approximate memory limit for consumer groups, in addition to the memory budget. Above it, overdue offsets are removed, and then new members and new offsets are rejected.",
		set:           func(c *Config, value string) (err error) { c.GroupsBytes, err = units.Bytes(value); return err }},
	{Name: lagIntervalSetting, Default: "5000",
		Documentation: "Interval between consumer lag checks, in milliseconds. The broker warns before retention deletes unread records. 0 disables the checks.",
		set: func(c *Config, value string) error {
			if value == "0" {
				c.LagInterval = LagOff
				return nil
			}
			return setMillis(&c.LagInterval, value)
		}},
	{Name: metricTopicsSetting, Default: "1000",
		Documentation: "Maximum number of topics with their own metrics, active topics first. The rest are aggregated. It also bounds the pairs of group and topic with lag metrics, groups with members first.",
		set: func(c *Config, value string) (err error) {
			if c.MetricTopicsMax, err = parseCount(value); err == nil && c.MetricTopicsMax == 0 {
				c.MetricTopicsMax = MetricTopicsOff
			}
			return err
		}},
	{Name: metricPartitionsSetting, Default: "0",
		Documentation: "Maximum number of partitions with their own metrics (seven series each).",
		set: func(c *Config, value string) (err error) {
			c.MetricPartitionsMax, err = parseCount(value)
			return err
		}},
	{Name: "log-level", Default: "info",
		Documentation: "Lowest level that is logged: debug, info, warn or error. ringlog config set changes it on a running broker.",
		set: func(c *Config, value string) error {
			if c.LogLevel.UnmarshalText([]byte(strings.TrimSuffix(strings.ToLower(value), "ing"))) != nil {
				return fmt.Errorf("%q is not debug, info, warn or error", value)
			}
			return nil
		}},
	{Name: "shutdown-timeout", Default: "10s",
		Documentation: "How long shutdown waits for requests in flight.",
		set: func(c *Config, value string) (err error) {
			c.ShutdownTimeout, err = units.Duration(value)
			return err
		}},
}, clusterSettings...)

// parseCount reads how many of something there may be.
func parseCount(value string) (int, error) {
	count, err := units.Count(value)
	if err == nil && count < 0 {
		err = fmt.Errorf("%q is not a non-negative integer", value)
	}
	return int(count), err
}

func setMillis(field *time.Duration, value string) error {
	millis, err := strconv.ParseInt(value, 10, 64)
	if err != nil || millis < 1 || millis > int64(1<<63-1)/int64(time.Millisecond) {
		return fmt.Errorf("%q is not a number of milliseconds above 0", value)
	}
	*field = time.Duration(millis) * time.Millisecond
	return nil
}

func setBoolean(field *bool, value string) (err error) {
	if *field, err = strconv.ParseBool(value); err != nil {
		return fmt.Errorf("%q is neither true nor false", value)
	}
	return nil
}

// fieldOfKafka maps Kafka's names of own settings to ours.
var fieldOfKafka = func() map[string]string {
	names := make(map[string]string)
	for _, setting := range ownSettings {
		if setting.Kafka != "" {
			names[setting.Kafka] = setting.Name
		}
	}
	return names
}()

// Settings returns all settings: our own, then Kafka's broker configurations in
// the order of their names.
func Settings() []Setting {
	settings := slices.Concat(ownSettings, httpSettings, securitySettings())
	for _, key := range meta.BrokerConfigKeys() {
		if _, ours := fieldOfKafka[key.Name]; ours {
			continue
		}
		settings = append(settings, Setting{Name: key.Name, Kafka: key.Name, Default: key.Default, ClusterDefault: key.ClusterDefault, Documentation: key.Documentation})
	}
	return settings
}
