package doctor

// Facts is all that the rules look at. Zero values are "not known", or "not there" where
// a field says so. The JSON form is part of the report of `ringlog doctor --json`.
type Facts struct {
	System    System    `json:"system"`
	Ring      Ring      `json:"ring"`
	Limits    Limits    `json:"limits"`
	Processor Processor `json:"processor"`
	Memory    Memory    `json:"memory"`
	Clock     Clock     `json:"clock"`
	Directory Directory `json:"directory"`
	Config    Config    `json:"config"`
	Network   Network   `json:"network"`
	Broker    Broker    `json:"broker"`

	ZeroCopy ZeroCopy `json:"zero_copy,omitzero"`

	Settings []SettingProblem `json:"settings,omitempty"`

	Unfinished []Unfinished `json:"unfinished,omitempty"`
	Unchecked  []Unchecked  `json:"unchecked,omitempty"`

	// StartupFaults are the errors that startup would stop with.
	StartupFaults []string `json:"startup_faults,omitempty"`

	// Placement is nil where the topology is unknown.
	Placement *Placement `json:"placement,omitempty"`

	// Disks are the directories for logs, unless Directory is the only one. Directory is the one with the metadata.
	Disks []Disk `json:"disks,omitempty"`
	// DisksFault is why startup would reject the directories, and DisksGivenUp are the disks that it would give up.
	DisksFault   string   `json:"disks_fault,omitempty"`
	DisksGivenUp []string `json:"disks_given_up,omitempty"`
	// MetadataMove is what startup would do with the metadata, and OutdatedMetadata are the old copies that it would set aside.
	MetadataMove     *MetadataMove `json:"metadata_move,omitempty"`
	OutdatedMetadata []string      `json:"outdated_metadata,omitempty"`
}

// Answer is yes, no, or not known.
type Answer string

// The answers.
const (
	Unknown Answer = ""
	Yes     Answer = "yes"
	No      Answer = "no"
)

// AnswerOf is Yes or No.
func AnswerOf(yes bool) Answer {
	if yes {
		return Yes
	}
	return No
}

// System is the kernel and what stands around the process.
type System struct {
	OS        string `json:"os"`                  // as Go names it: "linux", "darwin"
	Arch      string `json:"arch"`                // as Go names it
	Kernel    string `json:"kernel,omitempty"`    // release, such as "6.1.0-18-amd64"
	Container string `json:"container,omitempty"` // "docker", "podman", "kubernetes", ...; empty: none that is known
}

// Ring is whether io_uring can be had, and what may forbid it.
type Ring struct {
	// Refusal says in a sentence why there is no ring; empty: there is one.
	Refusal string `json:"refusal,omitempty"`
	// Disabled is sysctl kernel.io_uring_disabled (0, 1, 2); -1 when there is none.
	Disabled int `json:"disabled"`
	// Seccomp is the mode in /proc/self/status: 0 none, 2 a filter; -1 when it is not known.
	Seccomp int `json:"seccomp"`
	// Backend is the disk that the configuration comes to here, "uring" or "portable", and
	// Reason why; OpenError why there is none. All empty: it was not tried.
	Backend   string `json:"backend,omitempty"`
	Reason    string `json:"reason,omitempty"`
	OpenError string `json:"open_error,omitempty"`
}

// ZeroCopy is whether cached records can be sent without a copy.
type ZeroCopy struct {
	Available Answer `json:"available,omitempty"`
	// Error is why they cannot.
	Error string `json:"error,omitempty"`
	// Denied means that the system rejects vmsplice itself.
	Denied bool `json:"denied,omitempty"`
}

// Unlimited is a limit that there is not.
const Unlimited = int64(1<<63 - 1)

// Limits are resource limits of this process; a broker started from the same
// shell has the same. 0 is not known.
type Limits struct {
	MemlockBytes int64 `json:"memlock_bytes,omitempty"`
	Files        int64 `json:"files,omitempty"` // hard: a broker raises the soft one to it
}

// Processor is how much of the machine a broker gets.
type Processor struct {
	CPUs       int     `json:"cpus"`                 // that this process may run on
	Quota      float64 `json:"quota,omitempty"`      // CPUs that a control group grants; 0: all
	GOMAXPROCS int     `json:"gomaxprocs,omitempty"` // from the environment; 0: not set
}

// Memory is how much there is.
type Memory struct {
	PhysicalBytes  int64 `json:"physical_bytes,omitempty"`
	GroupBytes     int64 `json:"group_bytes,omitempty"` // limit of the control group; 0: none
	AvailableBytes int64 `json:"available_bytes,omitempty"`
	// HugePages is how the kernel gives transparent huge pages: "always", "madvise", "never".
	HugePages string `json:"huge_pages,omitempty"`
	// Overcommit is sysctl vm.overcommit_memory: 0, 1, 2; -1 when it is not known.
	Overcommit int `json:"overcommit"`
}

// LimitBytes is how much of it a broker can have: what there is, or what its control group grants of that; 0 when nobody tells.
func (m *Memory) LimitBytes() (limit int64, byGroup bool) {
	if m.GroupBytes > 0 && (m.PhysicalBytes == 0 || m.GroupBytes < m.PhysicalBytes) {
		return m.GroupBytes, true
	}
	return m.PhysicalBytes, false
}

// Clock is how far the wall clock can be believed.
type Clock struct {
	Synchronised Answer `json:"synchronised,omitempty"` // by the kernel's own account
	Source       string `json:"source,omitempty"`       // "tsc", "kvm-clock", "hpet", ...
	// SteppedMillis is how far the wall clock moved against the monotonic one while the facts
	// were gathered.
	SteppedMillis int64 `json:"stepped_millis,omitempty"`
	// BehindMillis is how far the clock is behind the newest file of the data directory: it
	// was set back since.
	BehindMillis int64 `json:"behind_millis,omitempty"`
}

// Directory is the data directory and the file system and device below it.
type Directory struct {
	Path string `json:"path"`
	// Exists: it is there; else everything below is of its nearest parent that is.
	Exists bool `json:"exists"`
	// Error is why nothing can be said of it, or why a broker cannot use it.
	Error string `json:"error,omitempty"`
	// DeniedBy is the system's user who owns what this one may not read or write; empty: nobody else does.
	DeniedBy string `json:"denied_by,omitempty"`
	Writable Answer `json:"writable,omitempty"`
	// Holder is the process that has the directory's lock; empty: nobody.
	Holder string `json:"holder,omitempty"`
	// Owner says whose data it holds; empty: nobody's yet.
	Owner   string `json:"owner,omitempty"`
	HasData bool   `json:"has_data"`

	FileSystem   string   `json:"file_system,omitempty"` // type, such as "ext4"
	MountPoint   string   `json:"mount_point,omitempty"`
	MountOptions []string `json:"mount_options,omitempty"`
	Direct       Answer   `json:"direct,omitempty"`       // files open with O_DIRECT
	SectorBytes  int      `json:"sector_bytes,omitempty"` // the device's logical sector; 0: unknown
	TotalBytes   int64    `json:"total_bytes,omitempty"`
	FreeBytes    int64    `json:"free_bytes"`            // that this user may still use
	FilesFree    int64    `json:"files_free,omitempty"`  // inodes; 0 with FilesTotal 0: no limit
	FilesTotal   int64    `json:"files_total,omitempty"` //
	JournalBytes int64    `json:"journal_bytes"`         // of the commit journals that are there already

	Device     string `json:"device,omitempty"`      // such as "nvme0n1"
	WriteCache string `json:"write_cache,omitempty"` // "write back", "write through"
	Rotational Answer `json:"rotational,omitempty"`
}

// Config is what a broker with the configuration at hand takes of the machine.
type Config struct {
	// Fault is why a broker does not start with it; then nothing else is set.
	Fault string `json:"fault,omitempty"`
	// DeniedBy is the system's user who owns the configuration's file, when this one may not read it.
	DeniedBy string `json:"denied_by,omitempty"`
	IO       string `json:"io,omitempty"` // auto, uring, portable, giouring
	// DisableZeroCopy means that a setting turns zero-copy sends off.
	DisableZeroCopy bool `json:"disable_zero_copy,omitempty"`
	// MemoryBytes is the budget of data in memory; the Go heap comes on top.
	MemoryBytes int64 `json:"memory_bytes,omitempty"`
	// JournalBytes is what all commit journals together will take of the disk.
	JournalBytes int64 `json:"journal_bytes"`
	// KeptFreeBytes is below how much free space produces are refused.
	KeptFreeBytes int64 `json:"kept_free_bytes"`
	// Files is how many descriptors it may come to, FilesMin with how many it is not yet in
	// the way of its clients.
	Files    int64 `json:"files,omitempty"`
	FilesMin int64 `json:"files_min,omitempty"`
	// Threads are busy ones: shards and event loops.
	Threads int `json:"threads,omitempty"`
	// Shards is the number of storage engine threads.
	Shards int `json:"shards,omitempty"`
	// Listen and Advertised are host:port; Advertised is empty when it is Listen.
	Listen     string `json:"listen,omitempty"`
	Advertised string `json:"advertised,omitempty"`
	// PeerCertificateFault is why other brokers reject this one's certificate, and PeerCertificateRisk why they might.
	PeerCertificateFault string `json:"peer_certificate_fault,omitempty"`
	PeerCertificateRisk  string `json:"peer_certificate_risk,omitempty"`
}

// Network is what became of the configured addresses when they were tried.
type Network struct {
	// ListenFree: nobody listens there, and this process could.
	ListenFree  Answer `json:"listen_free,omitempty"`
	ListenError string `json:"listen_error,omitempty"`
	// AdvertisedHosts are the addresses that the advertised name has here.
	AdvertisedHosts []string `json:"advertised_hosts,omitempty"`
	AdvertisedError string   `json:"advertised_error,omitempty"`
	// Congestion is the default TCP congestion control, and Qdisc the default queueing discipline.
	Congestion string `json:"tcp_congestion_control,omitempty"`
	Qdisc      string `json:"default_qdisc,omitempty"`
}

// Broker is what a running broker says of itself; Asked empty means that none was looked for.
type Broker struct {
	Asked   string `json:"asked,omitempty"` // addresses
	Refusal string `json:"refusal,omitempty"`
	// TimedOut says that the port accepts connections, and that Refusal is a timeout.
	TimedOut bool `json:"timed_out,omitempty"`
	// Skipped is why the listener was not asked, although a broker may run there.
	Skipped string `json:"skipped,omitempty"`
	// Named: a person has said that there is a broker; else it was looked for where one with these settings would be.
	Named bool `json:"named"`
	// WithoutSettings says that the broker was named without any flag of serve, so the settings need not be its own.
	WithoutSettings bool `json:"without_settings,omitempty"`
	// HasDirectory: the broker whose data the data directory holds is one of the cluster that answers.
	HasDirectory Answer `json:"has_data_dir,omitempty"`
	// Members are the brokers of the cluster, as its metadata tells clients.
	Members []Member `json:"members,omitempty"`
	// Controllers are its nodes with process.roles=controller.
	Controllers []Controller `json:"controllers,omitempty"`
	// Health is what the admin address says; empty: nobody answers there.
	Health        string `json:"health,omitempty"`
	HealthAddress string `json:"health_address,omitempty"`
	Healthy       Answer `json:"healthy,omitempty"`
	// DamagedRanges is how many ranges of stored records are fenced, by the same account.
	DamagedRanges int64 `json:"damaged_ranges"`
	// Problems are those of the broker and its cluster, as `cluster status` and /healthz report them.
	Problems []Problem `json:"problems,omitempty"`
	// Unchecked are the requests that have no result.
	Unchecked []Unchecked `json:"unchecked,omitempty"`
	// Controller is the broker that answers for the metadata, -1 when there is none.
	Controller int32 `json:"controller"`
	Partitions int   `json:"partitions"`
	Leaderless int   `json:"leaderless"` // partitions without a leader
	Lagging    int   `json:"lagging"`    // partitions with fewer replicas in sync than there are
}

// Problem is a problem of package health.
type Problem struct {
	Kind     string `json:"kind"`
	Critical bool   `json:"critical"`
	Summary  string `json:"summary"`
	Advice   string `json:"advice"`
}

// Controller is a dedicated controller as a broker sees it.
type Controller struct {
	ID      int32  `json:"id"`
	Address string `json:"address"` // of its peer port
	Up      bool   `json:"up"`
}

// mayBeNamedBroker reports whether the named broker may be what uses the port and the memory. Settings with a loopback
// listener, such as the defaults, are not those of a node that is about to join that broker.
func (f *Facts) mayBeNamedBroker() bool {
	return f.Broker.WithoutSettings && f.Network.ListenFree == No && isLoopback(hostOf(f.Config.Listen))
}

// NoBroker says whether no broker runs with these settings: nobody answers, listens, or uses the data directory.
func (f *Facts) NoBroker() bool {
	return f.Broker.Refusal != "" && f.Directory.Holder == "" && f.Network.ListenFree == Yes
}

// Member is one broker under the address that it tells its clients.
type Member struct {
	ID      int32  `json:"id"`
	Address string `json:"address"`
	// Refusal is why it cannot be reached there.
	Refusal string `json:"refusal,omitempty"`
	// TimedOut is as in Broker.
	TimedOut bool `json:"timed_out,omitempty"`
	// AnsweredAs is the id that whoever answers there has, -1 when it was not asked; and
	// Told the address that it gives for itself.
	AnsweredAs int32  `json:"answered_as"`
	Told       string `json:"told,omitempty"`
}
