package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/admin/schemas"
	"ringlog/engine"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
	"ringlog/internal/base/kafkaconf"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// Config says how a broker runs. Zero values mean the defaults. Flags and the file
// set its fields by the names in Settings.
type Config struct {
	// DataDir holds everything that is stored, unless LogDirs or MetadataDir is set. Default "./data".
	DataDir string
	// LogDirs, if set, replaces DataDir by one directory for each disk.
	LogDirs []string
	// MetadataDir is where the node stores its identity and the cluster's metadata. Start moves them there, from feature
	// level 3. By default they stay in the log directory that has them, or else go to the first.
	MetadataDir string
	// KafkaAddr is where Kafka clients are served: "host:port", or Kafka's
	// list of "NAME://host:port". An empty host is every address; port 0 is any free
	// port. Default "127.0.0.1:9092".
	KafkaAddr string
	// AdvertisedAddr is what clients are told to connect to, in the same
	// form. The default is where the broker listens, and must be given when that
	// is every address.
	AdvertisedAddr string
	// ListenerProtocols maps listener names to security protocols: "INSIDE:PLAINTEXT,...".
	ListenerProtocols string
	// ControllerListenerNames lists the entries of KafkaAddr that do not serve clients.
	ControllerListenerNames string
	// Cluster makes the broker part of a cluster.
	Cluster ClusterConfig
	// Version is the release that `ringlog cluster status` shows for this broker. It is not a setting.
	Version string
	// NativeAddr is the listener for the native protocol; "" or "off" disables it.
	NativeAddr string
	// NativeAdvertisedAddr is the address that native clients are given, if it differs from NativeAddr.
	NativeAdvertisedAddr string
	// HTTP configures the HTTP frontend.
	HTTP HTTPConfig
	// Frontends are further protocols to serve. They are not a setting.
	Frontends []extension.Frontend
	// AdminAddr is where metrics and health are served by HTTP. "off" serves
	// none. Default "127.0.0.1:9644".
	AdminAddr string
	// AdminAllowRemote lets AdminAddr be reachable from other machines.
	AdminAllowRemote bool
	// AdminHosts lists further host names of the admin port, separated by commas.
	AdminHosts string
	// AdminPublicURL is the address under which a reverse proxy publishes the admin port.
	AdminPublicURL string
	// AdminStrict applies the console's rules for host names, login and encryption to every client of the admin port.
	AdminStrict bool
	// AdminRequireCertificate requires a client certificate for everything on the admin port but the status of probes.
	AdminRequireCertificate bool
	// AdminTLSProxy declares that a proxy in front of the admin port terminates TLS.
	AdminTLSProxy bool
	// AdminAllowAnyone enables records and changes on a non-loopback admin port that has no login.
	AdminAllowAnyone bool
	// SchemaRegistry is the URL of the registry with which the console decodes records, or "".
	SchemaRegistry string
	// Profiling serves Go profiles beside metrics and health.
	Profiling bool
	// IO is how disks are reached: "uring", "portable", or "auto" for io_uring
	// where the system has it. Default "auto".
	IO string
	// Shards is how many threads of the storage engine, each with a way to the disk of its
	// own, share the logs. One serves a device and up to four cores; it may be
	// changed from one start to the next. Default: one per four cores, limited by memory.
	// It is rounded up so that all disks have the same number.
	Shards int
	// ShardPlacement is how a disk's logs are divided among its shards: "load" uses a further shard only while a thread is
	// saturated, "even" uses all of them, and "random" also keeps moving logs, for tests. Default "load".
	ShardPlacement string
	// NetworkEngine is who serves clients: "loop" is event loops, which hand over connections
	// that move much to goroutines of their own; "gnet" is the same, always with gnet's loops, which are never pinned;
	// "stream" is goroutines for every connection. Default "loop" on Linux, macOS and FreeBSD.
	NetworkEngine string
	// NetworkLoops is the number of event loops. Default one for every two cores, 32 at most.
	NetworkLoops int
	// CPUAffinity pins shards and event loops: "off" (the default), "auto", or a list of CPUs such as "2-5,8".
	CPUAffinity string
	// DisableZeroCopy copies cached records into sockets instead of splicing them.
	DisableZeroCopy bool
	// MemoryBytes is the budget for data in memory; see Budget for its parts. The Go heap
	// comes on top. The default is a quarter of what the machine, or
	// the container, has, between 256 MiB and 4 GiB.
	MemoryBytes int64
	// PrefaultTail touches all of the tail cache in the background after startup, instead of ahead of its growth.
	PrefaultTail bool
	// ColdBytes is the part of MemoryBytes for what is read back from disk, for consumers that are
	// behind: what is being sent to them, read ahead or cached. Between coldBytesMin and half of
	// MemoryBytes; what it takes or leaves is the tails'. Default a quarter of MemoryBytes.
	ColdBytes int64
	// SpareRAMBytes bounds the cache of records outside of MemoryBytes, which the kernel takes back when it needs memory.
	// SpareRAMOff has none. The default is seven eighths of the RAM, less MemoryBytes.
	SpareRAMBytes int64
	// JournalBytes is the size of the commit journal of each shard, and how much of
	// what was appended may be in memory and in no segment; JournalOff has none.
	// It may be changed from one start to the next. The default is a quarter of the memory for
	// tails, shared by the shards, between 32 and 512 MiB each, and never more than half of it.
	// With the default, the first shard of each disk gets the journal that its only shard would get.
	JournalBytes      int64
	firstJournalBytes int64
	// DiskFreeBytesMin is how much of the data directory's file system is kept free:
	// while less is, produces that need new space are refused, so that everything else
	// finds some. DiskFreeOff keeps nothing free. The default is engine.FreeBytesDefault.
	DiskFreeBytesMin int64
	// ScrubBytesPerSecond is how fast sealed segments are read again in the background, so that what has rotted
	// is found and named before a consumer meets it; ScrubOff never does. The default is 8 MiB.
	ScrubBytesPerSecond int64
	// ScrubInterval is the time from the begin of one pass over all of them to the begin of the next. Default
	// a week.
	ScrubInterval time.Duration
	// MetricTopicsMax is how many topics have metrics of their own; the others are summed up as one.
	// MetricTopicsOff is none. Default 1,000.
	MetricTopicsMax int
	// MetricPartitionsMax is how many partitions have, beside their topics. Default 0.
	MetricPartitionsMax int
	// GroupsBytes is about how much memory consumer groups may take, on top of MemoryBytes. Default a quarter of that,
	// and at least 64 to 256 MiB, depending on the RAM.
	GroupsBytes int64
	// LagInterval is the time between two looks at how far consumer groups are behind; LagOff never looks. Default 5 s.
	LagInterval time.Duration
	// ShutdownTimeout bounds how long Run waits, once it is told to stop, for
	// requests in flight to be answered. It then waits as long again, 10 s at least,
	// for the disk to take what is not flushed. Default 10 s.
	ShutdownTimeout time.Duration
	// Broker holds Kafka's broker configurations by their names, for example
	// "num.partitions"; meta.BrokerConfigKeys lists them with their defaults.
	Broker map[string]string
	// Logger gets what operators should know; the default is slog.Default(). Shards and event loops
	// call it, so its handler should not block.
	Logger *slog.Logger
	// LogLevel is the setting log-level, for the caller that creates Logger.
	LogLevel slog.Level

	notes configNotes
	// hasFile is set if Sources.Load has read a configuration file other than the container image's own.
	hasFile bool
	// security holds the TLS, SASL and ACL settings given to Set.
	security security.Settings
	// loginFile is the JAAS file that the environment names.
	loginFile jaas.File
	kerberos  kerberos.Environment
	// providers resolve placeholders in Set. Sources.Load makes them from providerSettings.
	providers        *kafkaconf.Providers
	providerSettings []kafkaconf.Property
	// listenerLimits holds listener.name.NAME.max.connections by listenerLimitName.
	listenerLimits map[string]int

	// nowMillis is wall-clock time in Unix milliseconds for records and their retention; nil is the system's. A test may set it.
	nowMillis func() int64
	// clockFile is the value of wallclock.Variable.
	clockFile string

	bootstrapServers string // controller.quorum.bootstrap.servers
	bootstrapping    bool   // set by resolveBootstrap

	image           *containerImage // nil outside the container image
	presetAddresses bool            // the image's addresses apply where no source gives any
	anyAdminPort    bool            // AdminAddr is the default, and another port will do
	defaultListener bool            // no source has set KafkaAddr
}

// Values of Config fields with a meaning.
const (
	IOAuto     = "auto"
	IOUring    = "uring"
	IOPortable = "portable"
	IOGiouring = "giouring" // in binaries built with that tag
	AdminOff   = "off"

	NetworkLoop   = "loop"
	NetworkGnet   = "gnet"
	NetworkStream = "stream"

	// JournalOff in Config.JournalBytes is "0" as a setting: every commit is then a
	// flush of the segments.
	JournalOff = -1

	// ScrubOff in Config.ScrubBytesPerSecond is "0" as a setting.
	ScrubOff = -1
	// SpareRAMOff in Config.SpareRAMBytes is "0" as a setting.
	SpareRAMOff = -1

	// MetricTopicsOff in Config.MetricTopicsMax is "0" as a setting.
	MetricTopicsOff = -1

	// LagOff in Config.LagInterval is "0" as a setting.
	LagOff = -1

	// DiskFreeOff in Config.DiskFreeBytesMin is "0" as a setting: nothing is kept free.
	DiskFreeOff = -2
)

const defaultDataDir = "./data"

// memoryBytesMin is the smallest budget with which every part can do its work.
const memoryBytesMin = 64 << 20

// What is read again when nobody says otherwise: 675 GiB a day at most, and each byte once a week.
const (
	defaultScrubBytesPerSecond = 8 << 20
	defaultScrubInterval       = 7 * 24 * time.Hour
)

// EnsureDefaults fills in what is zero.
func (c *Config) EnsureDefaults() {
	if len(c.LogDirs) > 0 {
		c.DataDir = c.LogDirs[0]
	}
	c.ensureRoleDefaults()
	setDefault(&c.DataDir, defaultDataDir)
	setDefault(&c.AdminAddr, "127.0.0.1:9644")
	setDefault(&c.IO, IOAuto)
	setDefault(&c.ShardPlacement, placeByLoad)
	setDefault(&c.NetworkEngine, defaultNetworkEngine)
	setDefault(&c.ScrubBytesPerSecond, defaultScrubBytesPerSecond)
	setDefault(&c.ScrubInterval, defaultScrubInterval)
	setDefault(&c.MetricTopicsMax, 1000)
	setDefault(&c.LagInterval, 5*time.Second)
	setDefault(&c.ShutdownTimeout, 10*time.Second)
	if c.MemoryBytes == 0 {
		c.MemoryBytes = defaultMemoryBytes()
	}
	setDefault(&c.ColdBytes, c.MemoryBytes/4)
	setDefault(&c.GroupsBytes, defaultGroupsBytes(c.MemoryBytes, totalRAM()))
	setDefault(&c.Shards, newBudget(c.MemoryBytes, c.ColdBytes).defaultShards(availableCores, c.JournalBytes))
	c.Shards = spreadShards(c.Shards, len(c.Directories()))
	setDefault(&c.NetworkLoops, c.defaultLoops())
	if c.JournalBytes == 0 {
		b := newBudget(c.MemoryBytes, c.ColdBytes)
		c.JournalBytes = b.journalBytes(c.Shards)
		if c.ShardPlacement == placeByLoad {
			c.firstJournalBytes = b.journalBytes(len(c.Directories()))
		}
	}
	setDefault(&c.DiskFreeBytesMin, engine.FreeBytesDefault)
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Validate reports everything that is wrong with a configuration whose defaults
// are filled in.
func (c *Config) Validate() error {
	_, err := c.resolve()
	return err
}

// resolved is a Config in the form in which the parts want it. Its DataDir is the metadata directory, and LogDirs is never empty.
type resolved struct {
	schemas *schemas.Registry // nil without one
	Config
	secured
	nodeID     int32
	rack       *string
	budget     budget
	frameBytes int // socket.request.max.bytes
	defaults   *meta.Defaults
	pinned     bool
	pinnedCPUs []int // empty for auto

	listeners          []*listenerConfig // for clients
	*listenerConfig                      // the first of them
	native             *listenerConfig   // nil if the native protocol is off
	added              []added           // the HTTP frontend and Config.Frontends
	controllerListener address           // zero unless KafkaAddr has one
	unopened           []string          // the client listeners of a dedicated controller
	unopenedSecurity   clientSecurity    // what those listeners ask of clients
	peering            *peering          // nil on a standalone broker
}

// resolve checks c and works out what follows from it. The error joins all faults.
func (c *Config) resolve() (*resolved, error) {
	r := &resolved{Config: *c}
	var faults []error
	fault := func(err error) {
		if err != nil {
			faults = append(faults, err)
		}
	}
	fault(r.resolveDirectories())
	fault(r.resolveListeners())
	fault(r.resolveNative())
	fault(r.resolveSchemaRegistry())
	fault(c.checkAdminHosts())
	fault(c.checkAdminProxy())
	fault(r.resolveAdded())
	r.dropClientListeners()
	if c.AdminAddr != AdminOff {
		switch at, err := parseAddress(c.AdminAddr); {
		case err != nil:
			fault(fmt.Errorf("admin-addr: %w", err))
		case slices.ContainsFunc(r.listeners, func(e *listenerConfig) bool { return at.clashes(e.listen) }):
			fault(fmt.Errorf("admin-addr: %q is already a Kafka listener (kafka-addr %q): each needs a port of its own", c.AdminAddr, c.KafkaAddr))
		}
	}
	if !slices.Contains([]string{IOAuto, IOUring, IOPortable, IOGiouring}, c.IO) {
		fault(fmt.Errorf("io: %q is not %s, %s, %s or %s", c.IO, IOAuto, IOUring, IOPortable, IOGiouring))
	}
	if c.Shards < 1 || c.Shards > engine.ShardsMax {
		fault(fmt.Errorf("shards: %d is not between 1 and %d", c.Shards, engine.ShardsMax))
	}
	if _, known := placements[c.ShardPlacement]; !known {
		fault(fmt.Errorf("%s: %q is not load, even or random", placementSetting, c.ShardPlacement))
	}
	fault(c.checkNetwork())
	var err error
	r.pinned, r.pinnedCPUs, err = parseAffinity(c.CPUAffinity)
	fault(err)
	if c.MemoryBytes < memoryBytesMin {
		fault(fmt.Errorf("memory: %d bytes is below the minimum of %d", c.MemoryBytes, memoryBytesMin))
	} else if c.ColdBytes < coldBytesMin || c.ColdBytes > c.MemoryBytes/2 {
		fault(fmt.Errorf("%s: %d bytes is not between %d and half of memory=%d", coldSetting, c.ColdBytes, int64(coldBytesMin), c.MemoryBytes))
	}
	if c.DiskFreeBytesMin < 0 && c.DiskFreeBytesMin != DiskFreeOff && c.DiskFreeBytesMin != engine.FreeBytesDefault {
		fault(fmt.Errorf("%s: %d is negative", diskFreeSetting, c.DiskFreeBytesMin))
	}
	if c.JournalBytes != JournalOff && (c.JournalBytes < engine.JournalBytesMin || c.JournalBytes > engine.JournalBytesMax) {
		fault(fmt.Errorf("%s: %d bytes are neither 0, for none, nor between %d and %d", journalSetting, c.JournalBytes, int64(engine.JournalBytesMin), int64(engine.JournalBytesMax)))
	}
	if c.ScrubBytesPerSecond < 0 && c.ScrubBytesPerSecond != ScrubOff {
		fault(fmt.Errorf("%s: %d is negative", scrubRateSetting, c.ScrubBytesPerSecond))
	}
	if c.ScrubInterval < 0 {
		fault(fmt.Errorf("%s: %v is negative", scrubIntervalSetting, c.ScrubInterval))
	}
	if c.GroupsBytes < 0 {
		fault(fmt.Errorf("%s: %d is negative", groupsSetting, c.GroupsBytes))
	}
	if c.LagInterval < 0 && c.LagInterval != LagOff {
		fault(fmt.Errorf("%s: %v is negative", lagIntervalSetting, c.LagInterval))
	}
	if c.ShutdownTimeout < 0 {
		fault(fmt.Errorf("shutdown-timeout: %v is negative", c.ShutdownTimeout))
	}
	if err := cmp.Or(units.CheckUnit("ScrubInterval", c.ScrubInterval, time.Millisecond), units.CheckUnit("LagInterval", c.LagInterval, time.Millisecond),
		units.CheckUnit("ShutdownTimeout", c.ShutdownTimeout, time.Millisecond)); err != nil {
		fault(err)
	}
	faults = append(faults, r.resolveBroker()...)
	if len(faults) > 0 {
		return nil, errors.Join(faults...)
	}
	return r, r.resolveSecurity()
}

// resolveBroker checks Kafka's configurations and takes from them what the
// process needs before there is a broker.
func (r *resolved) resolveBroker() (faults []error) {
	for _, name := range slices.Sorted(maps.Keys(r.Broker)) {
		if field, ours := fieldOfKafka[name]; ours {
			faults = append(faults, fmt.Errorf("%s: set it as %s", name, field))
			continue
		}
		if err := meta.CheckBrokerConfigs(map[string]string{name: r.Broker[name]}); err != nil {
			faults = append(faults, err)
		}
	}
	if len(faults) > 0 {
		return faults
	}
	if id, older := r.Broker["node.id"], r.Broker["broker.id"]; id != "" && older != "" && id != older {
		faults = append(faults, fmt.Errorf("node.id (%s) and its alias broker.id (%s) differ", id, older))
	}
	shown := maps.Clone(r.Broker)
	if shown == nil {
		shown = make(map[string]string)
	}
	if id := cmp.Or(shown["node.id"], shown["broker.id"]); id != "" {
		shown["node.id"], shown["broker.id"] = id, id
	}
	shown[rolesSetting] = r.role().String()
	listeners, advertised := r.describeListeners()
	shown["log.dirs"], shown["listeners"] = strings.Join(r.LogDirs, ","), listeners
	if advertised != "" {
		shown["advertised.listeners"] = advertised
	}
	if bytes := defaultTransactionsBytes(r.MemoryBytes, totalRAM()); bytes < transactionsDefaultMax {
		shown[transactionsBytesSetting] = cmp.Or(shown[transactionsBytesSetting], strconv.FormatInt(bytes, 10))
	}
	var err error
	if r.defaults, err = meta.NewDefaults(shown); err != nil {
		return append(faults, err)
	}
	r.nodeID = int32(r.integer("node.id"))
	if err := r.resolveCluster(shown); err != nil {
		return append(faults, err)
	}
	if rack, set := r.Broker["broker.rack"]; set {
		r.rack = &rack
	}
	r.budget = newBudget(r.MemoryBytes, r.ColdBytes)
	r.frameBytes = int(r.integer("socket.request.max.bytes"))
	return faults
}

// value returns what holds for one of Kafka's broker configurations.
func (r *resolved) value(name string) string {
	key, known := meta.BrokerConfigKey(name)
	if !known {
		panic("server: no broker configuration " + name)
	}
	return strings.TrimSpace(r.defaults.DescribeBroker(key).Value)
}

// integer is value of a configuration that is a number; resolve has checked it.
func (r *resolved) integer(name string) int64 {
	number, err := strconv.ParseInt(r.value(name), 10, 64)
	if err != nil {
		panic("server: " + name + " is no number: " + err.Error())
	}
	return number
}

func (r *resolved) boolean(name string) bool { return strings.EqualFold(r.value(name), "true") }

func (r *resolved) millis(name string) time.Duration {
	const most = int64(1<<63-1) / int64(time.Millisecond)
	return time.Duration(min(r.integer(name), most)) * time.Millisecond
}
