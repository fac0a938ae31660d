package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestTheZeroConfigIsSoundAndSafe(t *testing.T) {
	var c Config
	c.EnsureDefaults()
	r, err := c.resolve()
	if err != nil {
		t.Fatal(err)
	}
	if !r.listen.loopback() || r.listen.port != 9092 || r.nodeID != 1 || r.advertise(r.listen) != r.listen {
		t.Errorf("it listens at %s, advertises %s, as broker %d", r.listen, r.advertise(r.listen), r.nodeID)
	}
	if r.frameBytes != 100<<20 {
		t.Errorf("requests of up to %d bytes", r.frameBytes)
	}
	if got := r.defaults; got == nil || r.integer("num.partitions") != 1 || !r.boolean("auto.create.topics.enable") || r.millis("connections.max.idle.ms") != 10*time.Minute {
		t.Error("Kafka's defaults do not hold")
	}
}

// Convention 38: Validate reports all faults, not the first.
func TestValidateReportsEveryFault(t *testing.T) {
	c := Config{
		KafkaAddr: "nowhere", AdvertisedAddr: "0.0.0.0:9092", AdminAddr: "127.0.0.1:port", IO: "floppy", NetworkEngine: "telegraph", MemoryBytes: 1, ShutdownTimeout: -1,
		Broker: map[string]string{"num.partitions": "0", "log.dirs": "/x", "log.segment.bytes": "big"},
	}
	c.EnsureDefaults()
	err := c.Validate()
	if err == nil {
		t.Fatal("it is accepted")
	}
	for _, fault := range []string{"kafka-addr: ", "advertised-addr: ", "admin-addr: ", "io: ", "ringlog.network.engine: ", "memory: ", "shutdown-timeout: ", "num.partitions", "log.dirs: set it as data-dir", "log.segment.bytes"} {
		if !strings.Contains(err.Error(), fault) {
			t.Errorf("no word about %q in:\n%v", fault, err)
		}
	}
}

// Who means gibibytes and writes --memory 4 is told so, and what else is wrong; the first thing reckoned with it was a panic.
func TestMemoryOfAFewBytesIsRefused(t *testing.T) {
	for _, bytes := range []int64{1, 4, 7, 8, 1 << 10, memoryBytesMin - 1} {
		c := Config{MemoryBytes: bytes}
		c.EnsureDefaults()
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "memory: ") {
			t.Errorf("memory=%d: got %v, want a word about memory", bytes, err)
		}
	}
}

// A machine was made smaller than the budget that somebody had given. The broker runs for months, and then it is gone.
func TestAStartNamesABudgetThatIsMoreThanThereIs(t *testing.T) {
	for _, test := range []struct {
		limit int64
		says  bool
	}{{1 << 30, true}, {4 << 30, false}, {16 << 30, false}, {0, false}} { // 0: nobody tells
		var log strings.Builder
		c := Config{MemoryBytes: 4 << 30, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		c.EnsureDefaults()
		resolved, err := c.resolve()
		if err != nil {
			t.Fatal(err)
		}
		s := Server{config: resolved}
		s.noteMemory(test.limit)
		if says := strings.Contains(log.String(), "level=WARN") && strings.Contains(log.String(), "recommended=268435456"); says != test.says {
			t.Errorf("with %d bytes it says %q", test.limit, log.String())
		}
	}
}

func TestWhatContradictsItselfIsRefused(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Config)
		fault  string
	}{
		"every address":      {func(c *Config) { c.KafkaAddr = ":9092" }, "advertised-addr"},
		"two names, two ids": {func(c *Config) { c.Broker = map[string]string{"node.id": "1", "broker.id": "2"} }, "broker.id"},
		"SSL":                {func(c *Config) { c.KafkaAddr = "SSL://127.0.0.1:9092" }, "PLAINTEXT"},
		"two listeners":      {func(c *Config) { c.KafkaAddr = "127.0.0.1:9092,127.0.0.1:9093" }, "one listener"},
		"no event loop":      {func(c *Config) { c.NetworkLoops = -1 }, "ringlog.network.loops"},
		"port out of range":  {func(c *Config) { c.KafkaAddr = "127.0.0.1:65536" }, "a port up to 65535"},
	} {
		c := Config{MemoryBytes: memoryBytesMin}
		test.change(&c)
		c.EnsureDefaults()
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), test.fault) {
			t.Errorf("%s: got %v, want a word about %s", name, err, test.fault)
		}
	}
}

// Two listeners at one address are found before anything is opened, however the address is written.
func TestTwoListenersNeedTwoPorts(t *testing.T) {
	for _, test := range []struct {
		kafka, admin string
		clash        bool
	}{
		{"127.0.0.1:9092", "127.0.0.1:9092", true},
		{":9092", "0.0.0.0:9092", true},
		{"[::]:9092", "127.0.0.1:9092", true},
		{"PLAINTEXT://localhost:9092", "127.0.0.1:9092", true},
		{"[::ffff:127.0.0.1]:9092", "LOCALHOST:9092", true},
		{"[::1]:9092", "[0:0::1]:9092", true},
		{"127.0.0.1:9092", "127.0.0.2:9092", false},
		{"127.0.0.1:9092", "[::1]:9092", false},
		{"127.0.0.1:0", "127.0.0.1:0", false},
		{":9092", ":9644", false},
		{"127.0.0.1:9092", AdminOff, false},
	} {
		c := Config{KafkaAddr: test.kafka, AdminAddr: test.admin, AdvertisedAddr: "broker-1:0", MemoryBytes: memoryBytesMin}
		c.EnsureDefaults()
		err := c.Validate()
		if clash := err != nil && strings.Contains(err.Error(), "needs a port of its own"); clash != test.clash || err != nil && !clash {
			t.Errorf("kafka-addr %s and admin-addr %s: %v", test.kafka, test.admin, err)
		}
	}
}

func TestAdvertisedAddressFillsInWhatIsNotSaid(t *testing.T) {
	for _, test := range []struct{ listen, advertised, want string }{
		{"127.0.0.1:9092", "", "127.0.0.1:9092"},
		{"PLAINTEXT://127.0.0.1:9092", "", "127.0.0.1:9092"},
		{"0.0.0.0:9092", "broker-1:19092", "broker-1:19092"},
		{":9092", "plaintext://broker-1:0", "broker-1:9092"},
		{"[::1]:9092", "", "[::1]:9092"},
	} {
		c := Config{KafkaAddr: test.listen, AdvertisedAddr: test.advertised, MemoryBytes: memoryBytesMin}
		c.EnsureDefaults()
		r, err := c.resolve()
		if err != nil {
			t.Errorf("%+v: %v", test, err)
			continue
		}
		if got := r.advertise(r.listen).String(); got != test.want {
			t.Errorf("%+v: clients are told %s", test, got)
		}
	}
}

func TestSettingsGoByOurNameAndKafkas(t *testing.T) {
	var c Config
	for name, value := range map[string]string{
		"log.dirs": "/a", "listeners": "PLAINTEXT://127.0.0.1:1", "advertised-addr": "x:2", "admin-addr": "off", "io": "portable",
		"memory": "1 GiB", "shutdown-timeout": "3s", "profiling": "true", "num.partitions": "7", "auto.create.topics.enable": "FALSE",
	} {
		if err := c.Set(name, value); err != nil {
			t.Error(err)
		}
	}
	want := Config{DataDir: "/a", KafkaAddr: "PLAINTEXT://127.0.0.1:1", AdvertisedAddr: "x:2", AdminAddr: AdminOff, IO: IOPortable,
		MemoryBytes: 1 << 30, ShutdownTimeout: 3 * time.Second, Profiling: true}
	broker := c.Broker
	if broker["num.partitions"] != "7" || broker["auto.create.topics.enable"] != "false" || len(broker) != 2 {
		t.Errorf("Kafka's settings are %v", broker)
	}
	c.Broker = nil
	if c.DataDir != want.DataDir || c.KafkaAddr != want.KafkaAddr || c.AdvertisedAddr != want.AdvertisedAddr || c.AdminAddr != want.AdminAddr ||
		c.IO != want.IO || c.MemoryBytes != want.MemoryBytes || c.ShutdownTimeout != want.ShutdownTimeout || c.Profiling != want.Profiling {
		t.Errorf("got %+v, want %+v", c, want)
	}
	for name, value := range map[string]string{"memory": "much", "shutdown-timeout": "soon", "profiling": "maybe", "num.partitions": "many", "no.such": "1"} {
		if err := c.Set(name, value); err == nil {
			t.Errorf("%s=%s is accepted", name, value)
		}
	}
	seen := make(map[string]bool)
	for _, setting := range Settings() {
		if seen[setting.Name] || setting.Documentation == "" {
			t.Errorf("setting %s is there twice or has no documentation", setting.Name)
		}
		seen[setting.Name] = true
	}
}

func TestAFileSetsWhatFlagsSet(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ringlog.toml")
	text := `# a broker
data-dir = "/var/lib/ringlog"
memory = "512MiB"
num.partitions = 3
max.connections = 1_000
max.connections.per.ip = 100     # TOML alone would refuse this beside the line above
auto.create.topics.enable = false
log.cleanup.policy = ["delete"]
"log.retention.hours" = 0x30
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var c Config
	if err := c.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	c.EnsureDefaults()
	r, err := c.resolve()
	if err != nil {
		t.Fatal(err)
	}
	if c.DataDir != "/var/lib/ringlog" || c.MemoryBytes != 512<<20 || r.integer("num.partitions") != 3 || r.integer("max.connections") != 1000 ||
		r.integer("max.connections.per.ip") != 100 || r.boolean("auto.create.topics.enable") || r.value("log.cleanup.policy") != "delete" || r.integer("log.retention.hours") != 48 {
		t.Errorf("the file is read as %+v", c)
	}
}

// The first file that many people try is the server.properties that they have.
func TestALineOfKafkasFileIsToldWhatItLacks(t *testing.T) {
	for _, line := range []string{"log.dirs=/tmp/kafka-logs", "listeners=PLAINTEXT://:9092", "process.roles=broker,controller"} {
		var c Config
		file := append(make([]byte, 0, 512), "num.partitions=3\n"+line+"\n"...) // read with memory to spare, as from a disk
		if err := c.read("server.properties", file); err == nil || !strings.Contains(err.Error(), "server.properties:2: ") || !strings.Contains(err.Error(), "quotes") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestEveryFaultOfAFileHasItsLine(t *testing.T) {
	text := `num.partition = 3
[broker]
num.partitions = "many"
data-dir = "/a"
log.dirs = "/b"
io = { kind = "uring" }
listeners = 2026-11-29
`
	var c Config
	err := c.read("f.toml", []byte(text))
	if err == nil {
		t.Fatal("it is accepted")
	}
	for _, want := range []string{
		`f.toml:1: there is no setting "num.partition"; did you mean num.partitions?`, "f.toml:2: [broker]", "f.toml:3: ", "f.toml:5: log.dirs is set in line 4 already", "f.toml:6: ", "f.toml:7: ",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in:\n%v", want, err)
		}
	}
	for text, line := range map[string]string{"a b\n": "f.toml:1: ", "io = \"uring\"\nmemory = \n": "f.toml:2: ", "io = \"auto\"\n\nmemory = [1,\n": "f.toml:"} {
		var c Config
		if err := c.read("f.toml", []byte(text)); err == nil || !strings.Contains(err.Error(), line) {
			t.Errorf("%q: got %v, want %s", text, err, line)
		}
	}
	if err := c.ReadFile(filepath.Join(t.TempDir(), "missing")); err == nil {
		t.Error("a missing file is no error")
	}
}

func TestTOMLTakesUnitsAndPastedSpaces(t *testing.T) {
	var c Config
	err := c.read("ringlog.toml", []byte("memory\u00a0= “2 GiB”\nscrub-bytes-per-second = '5 MB/s'\nlog.retention.ms = '86,400,000'"))
	if err != nil || c.MemoryBytes != 2<<30 || c.ScrubBytesPerSecond != 5e6 || c.Broker["log.retention.ms"] != "86400000" {
		t.Errorf("got %d, %d, %v, %v", c.MemoryBytes, c.ScrubBytesPerSecond, c.Broker, err)
	}
}

func TestTheBudgetIsSharedOut(t *testing.T) {
	b := newBudget(1<<30, 256<<20)
	if b.FrameBytes+b.TailBytes+b.ColdBytes+b.IndexBytes != 1<<30 || b.batchBytesMax() != 128<<20-4096 {
		t.Errorf("1 GiB is shared as %+v, with batches of up to %d", b, b.batchBytesMax())
	}
	if got := newBudget(memoryBytesMin, 16<<20).batchBytesMax(); got != 16<<20-4096 {
		t.Errorf("the least memory allows batches of %d bytes", got)
	}
	if got := defaultMemoryBytes(); got < memoryDefaultMin || got > memoryDefaultMax {
		t.Errorf("the default is %d", got)
	}
}

// Scenario 51: clients must not use up the descriptors of the engine.
func TestDescriptorsAreSharedOut(t *testing.T) {
	for _, test := range []struct {
		limit       uint64
		connections int
		files       int
		enough      bool
	}{
		{1 << 20, 10_000, segmentFilesMax, true}, {1<<64 - 1, 10_000, segmentFilesMax, true}, {12_000, 10_000, 1744, true}, {1024, 10_000, segmentFilesMin, false}, {1024, 100, 668, true},
	} {
		if files, enough := shareDescriptors(test.limit, descriptorsReserved, test.connections); files != test.files || enough != test.enough {
			t.Errorf("%+v: %d, %t", test, files, enough)
		}
	}
}

// FuzzReadFile: a file may say anything.
func FuzzReadFile(f *testing.F) {
	f.Add([]byte("num.partitions = 3\n"))
	f.Add([]byte("[a]\nb = [1, \"x\", {c = 1}]\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		c := Config{Logger: slog.New(slog.DiscardHandler)}
		if err := c.read("f.toml", text); err != nil {
			return
		}
		c.EnsureDefaults()
		_ = c.Validate()
	})
}
