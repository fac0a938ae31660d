package doctor

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// machine is one that suits a broker, with one that runs on it.
func machine() *Facts {
	return &Facts{
		System:    System{OS: "linux", Arch: "amd64", Kernel: "6.1.0-18-amd64"},
		Ring:      Ring{Disabled: 0, Seccomp: 0, Backend: "uring", Reason: "the kernel supports all required io_uring operations"},
		Limits:    Limits{MemlockBytes: 8 << 20, Files: 1 << 20},
		Processor: Processor{CPUs: 8},
		Memory:    Memory{PhysicalBytes: 16 << 30, AvailableBytes: 12 << 30, HugePages: "madvise", Overcommit: 0},
		Clock:     Clock{Synchronised: Yes, Source: "tsc"},
		Directory: Directory{Path: "/var/lib/ringlog", Exists: true, Writable: Yes, Holder: "4711", Owner: "broker 1 of cluster x", HasData: true,
			FileSystem: "xfs", MountPoint: "/var/lib", MountOptions: []string{"rw", "noatime"}, Direct: Yes, TotalBytes: 1 << 40, FreeBytes: 1 << 39,
			FilesFree: 1 << 20, FilesTotal: 1 << 21, JournalBytes: 512 << 20, Device: "nvme0n1", WriteCache: "write back", Rotational: No},
		Config: Config{IO: "auto", MemoryBytes: 4 << 30, JournalBytes: 512 << 20, KeptFreeBytes: 20 << 30, Files: 14_352, FilesMin: 10_320, Threads: 5,
			Listen: "10.0.0.7:9092", Advertised: "log1.example.org:9092"},
		Network: Network{ListenFree: No, ListenError: "address already in use", AdvertisedHosts: []string{"10.0.0.7"}},
		Broker: Broker{Asked: "log1.example.org:9092", HasDirectory: Yes, Members: []Member{{ID: 1, Address: "log1.example.org:9092", AnsweredAs: 1, Told: "log1.example.org:9092"}},
			Health: "serving", HealthAddress: "http://127.0.0.1:9644/healthz", Healthy: Yes, Controller: 1, Partitions: 12},
	}
}

// story is what makes that machine worse, and what doctor says to it.
type story struct {
	tells  string
	change func(*Facts)
	check  string
	level  Level
	words  []string // that the finding has to have
}

var stories = []story{
	{"a laptop with macOS", func(f *Facts) { f.System.OS = "darwin"; f.Ring.Backend = "portable" }, "platform", Warning, []string{"ordinary system calls", "Linux 5.15"}},
	{"a peer certificate without clientAuth", func(f *Facts) { f.Config.PeerCertificateFault = "it lacks clientAuth" }, "peer-certificate", Error, []string{"cannot join", "clientAuth"}},
	{"an expired peer certificate", func(f *Facts) { f.Config.PeerCertificateRisk = "it has expired" }, "peer-certificate", Warning, []string{"expired", "check the clock"}},
	{"a dedicated controller is down", func(f *Facts) { f.Broker.Controllers = []Controller{{7, "c7:9093", true}, {8, "c8:9093", false}} }, "controllers", Warning, []string{"controller 8", "empty data directory"}},
	{"a kernel of 2019", func(f *Facts) { f.System.Kernel = "5.4.0-100-generic" }, "platform", Warning, []string{"older than Linux 5.15"}},

	{"a setting asks for a ring that the sandbox forbids", func(f *Facts) {
		f.Config.IO, f.Ring = "uring", Ring{OpenError: "disk: mode uring: io_uring is forbidden", Seccomp: 2}
	}, "io", Error, []string{"does not start with io=uring", "seccomp profile"}},
	{"a plain build is asked for giouring", func(f *Facts) {
		f.Config.IO, f.Ring = "giouring", Ring{OpenError: "built without it: go build -tags giouring", Seccomp: 2}
	}, "io", Error, []string{"does not start with io=giouring", "built with make"}},
	{"a container of Docker", func(f *Facts) {
		f.System.Container, f.Ring = "docker", Ring{Refusal: "io_uring is forbidden", Backend: "portable", Seccomp: 2}
	}, "io", Warning, []string{"--security-opt seccomp=", "durability is the same"}},
	{"Podman denies vmsplice", func(f *Facts) {
		f.ZeroCopy = ZeroCopy{Available: No, Error: "vmsplice: operation not permitted", Denied: true}
	}, "zero-copy", Warning, []string{"allow vmsplice", "seccomp.json"}},
	{"an operator who disabled io_uring", func(f *Facts) {
		f.Ring = Ring{Refusal: "io_uring is forbidden", Backend: "portable", Disabled: 2}
	}, "io", Warning, []string{"kernel.io_uring_disabled is 2"}},
	{"a limit of locked memory", func(f *Facts) {
		f.Ring = Ring{Refusal: "no memory for a ring, perhaps the limit of locked memory", Backend: "portable"}
	}, "io", Warning, []string{"ulimit -l"}},
	{"no descriptor is left for a ring", func(f *Facts) {
		f.Ring = Ring{Refusal: "no file descriptor for a ring", Backend: "portable"}
	}, "io", Warning, []string{"ulimit -n"}},
	{"a sandbox of another kind", func(f *Facts) {
		f.Ring = Ring{Refusal: "the kernel or the sandbox has no io_uring", Backend: "portable"}
	}, "io", Warning, []string{"security module"}},
	{"root may have a ring, others may not", func(f *Facts) { f.Ring.Disabled = 1 }, "sysctl", Warning, []string{"the broker's user"}},

	{"an old kernel that counts rings as locked memory", func(f *Facts) {
		f.System.Kernel, f.Limits.MemlockBytes = "5.10.0", 32<<10
	}, "memlock", Warning, []string{"32 KiB", "LimitMEMLOCK"}},
	{"a new kernel that counts rings again", func(f *Facts) {
		f.System.Kernel, f.Limits.MemlockBytes, f.Config.Shards = "6.14.6", 64<<10, 4
	}, "memlock", Warning, []string{"64 KiB", "256 KiB", "LimitMEMLOCK"}},
	{"a shell's limit of 1024 files", func(f *Facts) { f.Limits.Files = 1024 }, "files", Warning, []string{"1024", "10320", "LimitNOFILE=14352"}},
	{"a limit that is enough for clients and few segments", func(f *Facts) { f.Limits.Files = 12_000 }, "files", Warning, []string{"12000", "fewer segments"}},

	{"a Kafka setting that cannot be honoured", func(f *Facts) {
		f.Settings = []SettingProblem{{"metadata.log.dir", "ignored", "metadata is in the data directory", "remove it", true}}
	}, "setting", Error, []string{"metadata.log.dir: ignored", "in the data directory", "remove it"}},
	{"a comment after a value", func(f *Facts) {
		f.Settings = []SettingProblem{{"broker.rack", "it ends in a comment", "that is part of the value", "move it", false}}
	}, "setting", Warning, []string{"broker.rack"}},
	{"a setting with a slip", func(f *Facts) { f.Config = Config{Fault: `shards: "many" is not a number`} }, "config", Error, []string{"ringlog settings"}},
	{"a file where the directory should be", func(f *Facts) { f.Directory.Error = "it is not a directory" }, "data-dir", Error, []string{"/var/lib/ringlog"}},
	{"another user's directory", func(f *Facts) { f.Directory.Writable = No }, "data-dir", Error, []string{"as the user that owns it"}},
	{"another user's directory, closed to all others", func(f *Facts) {
		f.Directory = Directory{Path: "/var/lib/ringlog", Exists: true, Error: "open ringlog.lock: permission denied", DeniedBy: "ringlog"}
	}, "data-dir", Error, []string{"permission denied", "sudo -u ringlog ringlog doctor"}},
	{"a user who has a number and no name, as in containers", func(f *Facts) {
		f.Directory.Writable, f.Directory.DeniedBy = No, "#1000"
	}, "data-dir", Error, []string{"sudo -u '#1000' ringlog doctor"}},
	{"another user's configuration", func(f *Facts) {
		f.Config = Config{Fault: "open ringlog.toml: permission denied", DeniedBy: "ringlog"}
	}, "config", Error, []string{"permission denied", "sudo -u ringlog ringlog doctor"}},
	{"a directory that is to be made where only root may", func(f *Facts) {
		f.Directory = Directory{Path: "/var/lib/ringlog", Writable: No, FileSystem: "xfs", MountPoint: "/"}
	}, "data-dir", Error, []string{"does not exist, and this user cannot create it"}},
	{"a directory that is to be made where nobody can", func(f *Facts) {
		f.Directory = Directory{Path: "/proc/ringlog", Writable: Yes, FileSystem: "proc", MountPoint: "/proc"}
	}, "data-dir", Error, []string{"/proc/ringlog is in proc", "on a disk"}},
	{"a directory whose ringlog.properties was lost", func(f *Facts) { f.Directory.Owner = "" }, "data-dir", Error, []string{"ringlog.properties", "restore it"}},

	{"a directory of another node", func(f *Facts) { f.DisksFault = "/b is a disk of node 2" }, "disk", Error, []string{"node 2", "does not start"}},
	{"a disk that was dropped from the list", func(f *Facts) { f.DisksGivenUp = []string{"/b"} }, "disk", Warning, []string{"/b", "gives it up"}},
	{"a disk that is not mounted", secondDisk(func(d *Disk) { d.Offline = "it is empty" }), "disk", Error, []string{"/b is offline: it is empty", "ringlog disk replace /b"}},
	{"a disk of another user", secondDisk(func(d *Disk) { d.DeniedBy = "ringlog" }), "disk", Error, []string{"/b", "sudo -u ringlog"}},
	{"a disk that takes no files", secondDisk(func(d *Disk) { d.Writable = No }), "disk", Error, []string{"/b: it cannot be written to"}},
	{"a disk from a backup", secondDisk(func(d *Disk) { d.Restored = true }), "disk", Warning, []string{"/b is an older copy"}},
	{"two directories on one disk", secondDisk(func(d *Disk) { d.MountPoint = "/var/lib" }), "disk", Warning, []string{"/b and /var/lib/ringlog", "mounted"}},
	{"a second disk that is full", secondDisk(func(d *Disk) { d.FreeBytes = 1 << 20 }), "space", Error, []string{"/b: 1 MiB of", "1 GiB are kept free"}},
	{"a second disk without barriers", secondDisk(func(d *Disk) { d.MountOptions = []string{"nobarrier"} }), "mount", Error, []string{"/b: ", "nobarrier"}},

	{"the root was mounted read-only after an error", func(f *Facts) { f.Directory.MountOptions = []string{"ro", "noatime"} }, "mount", Error, []string{"read-only", "dmesg"}},
	{"an old hint for speed in fstab", func(f *Facts) { f.Directory.MountOptions = []string{"rw", "nobarrier"} }, "mount", Error, []string{"nobarrier", "power loss destroys"}},
	{"the same for ext4", func(f *Facts) { f.Directory.MountOptions = []string{"rw", "barrier=0"} }, "mount", Error, []string{"barrier=0"}},
	{"an SSD that is told at once what is free", func(f *Facts) { f.Directory.MountOptions = []string{"rw", "discard"} }, "mount", Warning, []string{"fstrim.timer"}},
	{"a careful administrator", func(f *Facts) { f.Directory.MountOptions = []string{"rw", "sync"} }, "mount", Warning, []string{"becomes synchronous"}},
	{"an even more careful one", func(f *Facts) { f.Directory.MountOptions = []string{"rw", "data=journal"} }, "mount", Warning, []string{"twice"}},
	{"an untested file system", func(f *Facts) { f.Directory.FileSystem = "f2fs" }, "file-system", Warning, []string{"power cuts"}},
	{"large sectors", func(f *Facts) { f.Directory.Direct, f.Directory.SectorBytes = No, 16<<10 }, "direct-io", Warning, []string{"sectors of 16 KiB", "page cache"}},
	{"a file system without direct I/O", func(f *Facts) { f.Directory.Direct = No }, "direct-io", Warning, []string{"page cache"}},
	{"a rotational disk", func(f *Facts) { f.Directory.Rotational, f.Directory.Device = Yes, "sda" }, "device", Warning, []string{"SSD", "sda"}},

	{"no room for the journals of the first start", func(f *Facts) {
		f.Directory.JournalBytes, f.Directory.FreeBytes, f.Directory.Holder, f.Network.ListenFree = 0, 100<<20, "", Yes
	}, "space", Error, []string{"does not start", "512 MiB more"}},
	{"the broker was started with a smaller journal, and doctor was not told", func(f *Facts) {
		f.Directory.JournalBytes, f.Directory.FreeBytes, f.Directory.Holder, f.Network.ListenFree = 4<<20, 100<<20, "", Yes
	}, "space", Error, []string{"have 4 MiB", "would get 512 MiB", "--journal-bytes"}},
	{"the same, and it runs: it has its journal", func(f *Facts) {
		f.Directory.JournalBytes, f.Directory.FreeBytes, f.Config.KeptFreeBytes = 4<<20, 100<<20, 0
	}, "space", Warning, []string{"100 MiB are left for records"}},
	{"less free than what is kept free", func(f *Facts) { f.Directory.FreeBytes = 19 << 30 }, "space", Error, []string{"KAFKA_STORAGE_ERROR", "19 GiB", "20 GiB"}},
	{"nearly as little", func(f *Facts) { f.Directory.FreeBytes = 30 << 30 }, "space", Warning, []string{"10 GiB are left for records"}},
	{"a disk full of small files", func(f *Facts) { f.Directory.FilesFree = 12 }, "inodes", Warning, []string{"12 of"}},

	{"a budget that is larger than the container", func(f *Facts) { f.Memory.GroupBytes = 4 << 30 }, "memory", Error, []string{"control group grants 4 GiB", "OOM-killed"}},
	{"a budget that leaves little", func(f *Facts) { f.Memory.PhysicalBytes = 5 << 30 }, "memory", Warning, []string{"the machine has 5 GiB"}},
	{"others use the memory, before the broker starts", func(f *Facts) {
		f.Memory.AvailableBytes, f.Directory.Holder, f.Network.ListenFree = 1<<30, "", Yes
	}, "memory", Warning, []string{"1 GiB are available"}},
	{"huge pages are off", func(f *Facts) { f.Memory.HugePages = "never" }, "huge-pages", Warning, []string{"madvise"}},
	{"a strict accounting of memory", func(f *Facts) { f.Memory.Overcommit = 2 }, "overcommit", Warning, []string{"vm.overcommit_memory"}},

	{"GOMAXPROCS=2 in the unit", func(f *Facts) { f.Processor.GOMAXPROCS = 2 }, "cpu", Warning, []string{"GOMAXPROCS=2", "7 or more"}},
	{"half a CPU in a container", func(f *Facts) { f.Processor.Quota = 0.5 }, "cpu", Warning, []string{"0.5 of them granted"}},
	{"a shard per CPU", func(f *Facts) { f.Config.Shards = f.Processor.CPUs }, "cpu", Warning, []string{"shards", "too little for networking"}},
	{"many shards on few CPUs", func(f *Facts) { f.Config.Threads = 20 }, "cpu", Warning, []string{"20 busy threads"}},

	{"a battery that died", func(f *Facts) { f.Clock.BehindMillis = 3_600_000 }, "clock", Error, []string{"1h0m0s behind", "timedatectl"}},
	{"somebody set the clock meanwhile", func(f *Facts) { f.Clock.SteppedMillis = -800 }, "clock", Warning, []string{"-800 ms", "slew"}},
	{"clock is not synchronized", func(f *Facts) { f.Clock.Synchronised = No }, "clock", Warning, []string{"chrony"}},
	{"a kernel that gave up on the tsc", func(f *Facts) { f.Clock.Source = "hpet" }, "clock-source", Warning, []string{"hpet"}},

	{"another broker has the data directory, and nobody the port", func(f *Facts) {
		f.Network.ListenFree, f.Broker = Yes, Broker{Asked: "log1.example.org:9092", Refusal: "connection refused", Controller: -1}
	}, "data-dir", Error, []string{"process 4711, which does not listen at 10.0.0.7:9092", "refuses to start", "--data-dir"}},
	{"one broker has the data directory, another one the port", func(f *Facts) { f.Broker.HasDirectory = No },
		"data-dir", Error, []string{"process 4711, which is not the broker that answers at log1.example.org:9092", "refuses to start"}},
	{"the same, and the port is to be freed too", func(f *Facts) { f.Broker.HasDirectory = No }, "listener", Error, []string{"ss -ltnp"}},
	{"the broker that is asked, and settings that are not its own", func(f *Facts) { f.Network.ListenFree = Yes },
		"data-dir", Warning, []string{"the broker that answers at log1.example.org:9092 and does not listen at 10.0.0.7:9092", "--kafka-addr"}},
	{"another program has the port", func(f *Facts) { f.Directory.Holder = "" }, "listener", Error, []string{"10.0.0.7:9092", "ss -ltnp"}},
	{"a name that nobody knows", func(f *Facts) { f.Network.AdvertisedError = "no such host" }, "advertised", Error, []string{"log1.example.org:9092", "time out"}},
	{"a broker for everybody that tells them localhost", func(f *Facts) {
		f.Config.Listen, f.Config.Advertised = "0.0.0.0:9092", "localhost:9092"
	}, "advertised", Warning, []string{"directed to their own host"}},

	{"a broker that has the data and does not answer", func(f *Facts) {
		f.Broker = Broker{Asked: "log1.example.org:9092", Refusal: "connection refused", Controller: -1}
	}, "broker", Error, []string{"process 4711"}},
	{"a secured broker of which nothing is known", func(f *Facts) {
		f.Broker = Broker{Skipped: "the listener needs TLS", Controller: -1}
	}, "broker", Warning, []string{"process 4711", "--command-config"}},
	{"a broker that was named and does not run", func(f *Facts) {
		f.Directory.Holder, f.Network.ListenFree = "", Yes
		f.Broker = Broker{Asked: "log1.example.org:9092", Refusal: "connection refused", Named: true, Controller: -1}
	}, "broker", Error, []string{"no response from log1.example.org:9092", "ringlog serve"}},
	{"a move of the metadata", func(f *Facts) { f.MetadataMove = &MetadataMove{From: "/a", To: "/b"} }, "metadata", Warning, []string{"from /a to /b", "set metadata.log.dir to /a"}},
	{"an unfinished move of the metadata", func(f *Facts) { f.MetadataMove = &MetadataMove{From: "/a", To: "/b", Unfinished: true} }, "metadata", Warning, []string{"finishes moving", "keep both"}},
	{"metadata from before a move", func(f *Facts) { f.OutdatedMetadata = []string{"/a"} }, "metadata", Warning, []string{"/a has metadata from before", "does not use it"}},
	{"an address behind a firewall", func(f *Facts) { f.Broker.Members[0].Refusal = "connection refused" }, "metadata", Error, []string{"cannot be reached from here"}},
	{"a port that is forwarded to another broker", func(f *Facts) { f.Broker.Members[0].AnsweredAs = 2 }, "metadata", Error, []string{"where broker 2 answers"}},
	{"two brokers of one number", func(f *Facts) { f.Broker.Members[0].Told = "log2.example.org:9092" }, "metadata", Error, []string{"log2.example.org:9092"}},
	{"a log that is poisoned", func(f *Facts) {
		f.Broker.Healthy, f.Broker.Health = No, "serving, but 1 log(s) take no more records"
	}, "health", Error, []string{"1 log(s)", "dump --verify"}},
	{"a disk that has changed what was written", func(f *Facts) { f.Broker.DamagedRanges = 2 }, "health", Error, []string{"2 stored range(s) are damaged", "dump --verify"}},
	{"a disk that hangs", func(f *Facts) {
		f.Broker.Problems = []Problem{{Kind: "disk-stalled", Critical: true, Summary: "broker 1 waits", Advice: "Check the device."}}
	}, "health", Error, []string{"broker 1 waits", "disk-stalled", "Check the device."}},
	{"a disk that fills up", func(f *Facts) {
		f.Broker.Problems = []Problem{{Kind: "disk-nearly-full", Summary: "disk /d is at least 85% full", Advice: "Add space."}}
	}, "health", Warning, []string{"85% full", "disk-nearly-full", "Add space."}},
	{"a quorum without a leader", func(f *Facts) { f.Broker.Controller = -1 }, "partitions", Error, []string{"no controller"}},
	{"a broker is down", func(f *Facts) { f.Broker.Leaderless = 3 }, "partitions", Error, []string{"3 of 12"}},
	{"a broker is behind", func(f *Facts) { f.Broker.Lagging = 4 }, "partitions", Warning, []string{"4 of 12"}},
}

// secondDisk gives the machine a healthy disk at /b, and then changes it.
func secondDisk(change func(*Disk)) func(*Facts) {
	return func(f *Facts) {
		f.Disks = []Disk{{Directory: f.Directory, Metadata: true}, {Directory: f.Directory, KeptFreeBytes: 1 << 30}}
		f.Disks[1].Path, f.Disks[1].MountPoint = "/b", "/b"
		change(&f.Disks[1])
	}
}

// allStories adds one for each kind of file system.
func allStories() []story {
	all := slices.Clone(stories)
	for _, kind := range slices.Sorted(maps.Keys(fileSystems)) {
		all = append(all, story{"a data directory on " + kind, func(f *Facts) { f.Directory.FileSystem = kind },
			"file-system", fileSystems[kind].level, []string{kind, fileSystems[kind].do}})
	}
	return append(all, story{"a data directory on a program's file system", func(f *Facts) { f.Directory.FileSystem = "fuse.sshfs" },
		"file-system", Warning, []string{"fuse.sshfs"}})
}

func TestAGoodMachineHasNoFindings(t *testing.T) {
	for _, finding := range Examine(machine()) {
		if finding.Level != OK || finding.Seen == "" || finding.Why != "" || finding.Do != "" {
			t.Errorf("%+v", finding)
		}
	}
}

func TestStories(t *testing.T) {
	for _, s := range allStories() {
		t.Run(s.tells, func(t *testing.T) {
			f := machine()
			s.change(f)
			told := false
			for _, finding := range Examine(f) {
				if finding.Level != OK && (finding.Why == "" || finding.Do == "") {
					t.Errorf("%+v says neither why nor what to do", finding)
				}
				if finding.Check != s.check || finding.Level != s.level {
					continue
				}
				told = true
				text := finding.Seen + "\n" + finding.Why + "\n" + finding.Do
				for _, words := range s.words {
					if !strings.Contains(text, words) {
						t.Errorf("no %q in\n%s", words, text)
					}
				}
			}
			if !told {
				t.Errorf("no %s of %s in\n%+v", s.level, s.check, Examine(f))
			}
		})
	}
}

// TestEveryFindingHasAStory reads the source for reasons that no story brings about.
func TestEveryFindingHasAStory(t *testing.T) {
	var told []string
	for _, s := range allStories() {
		f := machine()
		s.change(f)
		for _, finding := range Examine(f) {
			told = append(told, finding.Why)
		}
	}
	reasons := 0
	for _, file := range []string{"kernel.go", "storage.go", "disks.go", "machine.go", "network.go"} {
		syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(syntax, func(node ast.Node) bool {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				return true
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || method.Sel.Name != "warn" && method.Sel.Name != "fail" {
				return true
			}
			reason := firstText(call.Args[2])
			if reason == "" {
				return true // of the table of file systems
			}
			reasons++
			if !slices.ContainsFunc(told, func(why string) bool { return strings.HasPrefix(why, reason) }) {
				t.Errorf("%s: no story tells of %q", file, reason)
			}
			return true
		})
	}
	if reasons < 30 {
		t.Errorf("found %d reasons in the source: this test has lost sight of them", reasons)
	}
}

// firstText is the first string in an expression, up to its first figure.
func firstText(expression ast.Expr) (text string) {
	ast.Inspect(expression, func(node ast.Node) bool {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING && text == "" {
			text, _ = strconv.Unquote(literal.Value)
			text, _, _ = strings.Cut(text, "%")
		}
		return true
	})
	return text
}

// TestAVirtualDiskIsNotCalledSlow: virtio says of every disk that it turns.
func TestAVirtualDiskIsNotCalledSlow(t *testing.T) {
	f := machine()
	f.Directory.Rotational, f.Directory.Device = Yes, "vda"
	if findings := Examine(f); Worst(findings) != OK {
		t.Errorf("%+v", findings)
	}
}

// TestNothingKnownIsNothingSaid: in a sandbox that hides everything, doctor invents nothing.
func TestNothingKnownIsNothingSaid(t *testing.T) {
	unknown := &Facts{System: System{OS: "linux", Arch: "amd64"}, Ring: Ring{Disabled: -1, Seccomp: -1}, Memory: Memory{Overcommit: -1}}
	for _, finding := range Examine(unknown) {
		if finding.Level != OK {
			t.Errorf("%+v", finding)
		}
	}
}

func TestKernelsAreCompared(t *testing.T) {
	for release, wanted := range map[string]version{"6.1.0-18-amd64": {6, 1}, "5.15.167.4-microsoft-standard-WSL2": {5, 15}, "4.14": {4, 14}} {
		if got, ok := parseVersion(release); !ok || got != wanted {
			t.Errorf("%s is %v, %v", release, got, ok)
		}
	}
	for _, release := range []string{"", "six", "6", "6.x"} {
		if got, ok := parseVersion(release); ok {
			t.Errorf("%q is %v", release, got)
		}
	}
	if !(version{4, 19}).before(kernelOfRing) || (version{5, 15}).before(kernelOfRing) || (version{6, 1}).before(kernelOfRing) {
		t.Error("kernels are in the wrong order")
	}
}

func TestAReportCanBeReadBack(t *testing.T) {
	found := Examine(machine())
	found = append(found, Finding{Check: "x", Level: Error, Seen: "s", Why: "w", Do: "d"})
	text, err := json.Marshal(found)
	if err != nil {
		t.Fatal(err)
	}
	var read []Finding
	if err := json.Unmarshal(text, &read); err != nil || !slices.Equal(read, found) {
		t.Errorf("%v\n%s", err, text)
	}
	if Worst(found) != Error || Count(found, Error) != 1 || Worst(nil) != OK {
		t.Error("the worst of them is not the last")
	}
	var level Level
	if err := level.UnmarshalText([]byte("fine")); err == nil {
		t.Error("\"fine\" is a level")
	}
}

func TestCongestionControlIsReported(t *testing.T) {
	for settings, timers := range map[[2]string]bool{{"bbr", "pfifo_fast"}: true, {"bbr", "fq"}: false, {"bbr", ""}: false, {"cubic", "fq_codel"}: false} {
		var l list
		examineCongestion(&Facts{Network: Network{Congestion: settings[0], Qdisc: settings[1]}}, &l)
		if len(l) != 1 || !strings.Contains(l[0].Seen, settings[0]) || strings.Contains(l[0].Seen, "timer") != timers {
			t.Errorf("%v: %+v", settings, l)
		}
	}
}

func TestNamedBrokerMayUseThePortAndTheMemory(t *testing.T) {
	for listen, want := range map[string]Level{"127.0.0.1:9092": OK, "10.0.0.7:9092": Error} {
		f := machine()
		f.Config.Listen, f.Directory.Holder, f.Memory.AvailableBytes = listen, "", 1<<30
		f.Broker.Named, f.Broker.WithoutSettings = true, true
		if findings := Examine(f); Worst(findings) != want {
			t.Errorf("%s: %+v", listen, findings)
		}
	}
}
