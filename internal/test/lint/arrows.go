package lint

import "fmt"

// An arrow says what a package may import of ours. An import goes along the
// data; against it only through an interface that the caller declares and
// server wires.
type arrow struct {
	from string   // pattern of the importing package
	to   []string // patterns of what it may import, besides its own tree
	why  string   // what to do instead of another import
}

// leaves are open to everybody above the engine; they import nothing of ours.
var leaves = []string{"record", "buffer", "meta"}

// everyone is a composition root's reach.
var everyone = []string{"net/...", "frontend/...", "broker/...", "coord/...", "group/...", "replica/...",
	"engine/...", "record/...", "buffer/...", "meta/...", "raftctl/...", "client/...", "extension", "perf/...", "server/...", "doctor/...", "dump/...", "lag/...", "internal/..."}

// partOfBroker is the remedy for the packages that package broker is made of.
const partOfBroker = "a part of the broker does not import it: add what it needs to its Host interface"

// arrows is the whole house; the first row whose pattern matches a package is
// its row, so narrow patterns come first. docs/architecture.md draws the same.
var arrows = []arrow{
	{"record/...", nil, "record is a leaf: bytes in, bytes out"},
	{"buffer/...", nil, "buffer is a leaf: it knows memory and nothing of what is kept there"},
	{"meta/...", nil, "meta is a leaf: an image, its deltas and the commands that change it"},
	{"engine/disk/...", []string{"engine/disk/..."}, "the disk seam is a leaf: it moves aligned bytes and knows no log"},
	{"engine/crashtest/...", []string{"engine/...", "replica", "record", "buffer"}, "crashes are explored in the engine with the replica that it will run, and nothing above"},
	{"engine/faulttest/...", []string{"engine/...", "replica", "record", "buffer"}, "disks fail under the engine with the replica that it will run, and nothing above"},
	{"internal/writepolicy", []string{"engine/plan"}, "the write policy is pure, so that the planner can share it"},
	{"engine/store", []string{"engine", "engine/disk/...", "engine/readcache", "engine/segment", "internal/storedir", "replica", "record", "buffer"}, "the library links no metadata, network or broker code"},
	{"internal/storedir", []string{"engine/segment"}, "it reads and writes a directory, and runs no engine"},
	{"engine/...", []string{"engine/...", "record", "buffer", "internal/writepolicy"}, "the engine knows no broker, replica or cluster: declare an interface in engine and let server wire it"},
	{"frontend", []string{"buffer"}, "the seam between network and protocols knows neither"},
	{"extension", []string{"frontend", "buffer", "record"}, "the public extension API exposes no broker and no internal type"},
	{"net/...", []string{"frontend", "buffer"}, "the network moves frames and knows no protocol: what it needs of one belongs in package frontend"},
	{"frontend/kafka/fetchsession/...", nil, "fetch sessions are numbers and names: who reads and encodes is frontend/kafka"},
	{"frontend/...", append([]string{"frontend", "broker", "group/...", "internal/gateway/mutation"}, leaves...), "a protocol reaches the log through package broker only; of coordinators it sees requests and answers"},
	{"broker/internal/node", append([]string{"coord", "engine", "engine/plan"}, leaves...), "the view lies below the broker and all of its parts"},
	{"broker/internal/tiering", append([]string{"broker/internal/node", "engine", "replica", "internal/tier/..."}, leaves...), partOfBroker},
	{"broker/internal/repairer", append([]string{"broker/internal/node", "broker/internal/tiering", "engine", "engine/plan", "replica", "internal/repair", "internal/replication", "internal/tier/..."}, leaves...), partOfBroker},
	{"broker/internal/queue", append([]string{"broker/internal/node", "broker/internal/tiering", "coord", "engine", "group", "internal/replication"}, leaves...), partOfBroker},
	{"broker/internal/lagwatch", append([]string{"broker/internal/node", "broker/internal/queue", "broker/internal/tiering", "engine", "group", "lag"}, leaves...), partOfBroker},
	{"broker/internal/transaction", append([]string{"broker/internal/node", "coord", "engine", "group", "replica"}, leaves...), partOfBroker},
	{"broker/...", append([]string{"group", "coord", "replica", "engine", "engine/plan", "lag", "internal/tier/...", "internal/repair", "internal/replication"}, leaves...), "broker is protocol-free and does no I/O of its own"},
	{"group/...", append([]string{"coord"}, leaves...), "a coordinator reaches its log through coord"},
	{"coord/...", leaves, "coord reaches a replicated log through its own Log interface"},
	{"replica/...", append([]string{"engine"}, leaves...), "one partition decides from events; who sends them is not its business"},
	{"raftctl/...", []string{"meta", "buffer", "internal/cluster/raftnode"}, "the control plane stands beside the data path: they meet in a meta.Image only"},
	{"client/...", []string{"record", "buffer"}, "the client is a library of its own: it shares the batch format and nothing else"},
	{"examples/...", []string{"client", "engine/store", "extension", "server", "server/servertest"}, "examples use the public API"},
	{"perf/commit/...", []string{"perf", "engine/...", "replica", "record", "buffer"}, "the storage engine is measured with the replica that a broker gives it, and nothing above"},
	{"perf/...", []string{"internal/bench/pacer", "internal/bench/watchdog", "internal/bench/wiretap", "client", "record", "buffer", "engine/disk/..."}, "a load generator sees what a client and a disk see"},
	{"doctor/gather/...", []string{"doctor", "engine/disk/...", "engine/segment"}, "facts are gathered from the system and the disk seam; what a configuration or a broker says is handed in"},
	{"doctor/...", nil, "doctor judges facts that it is given"},
	{"lag/...", nil, "lag reckons with what it is given: who looks is the broker, or the command line from outside"},
	{"dump/...", []string{"engine/bridge", "engine/segment", "engine/journal", "engine/plan", "internal/storedir", "replica", "record", "meta", "raftctl"}, "what is stored is read with the decoders of its owners, and no engine runs"},
	{"internal/admission", []string{"record"}, "request memory is accounted without knowing a protocol"},
	{"internal/clientmetrics", []string{"record", "meta"}, "client metrics know no wire protocol and no broker"},
	{"internal/layout", nil, "layout describes fields and knows no format"},
	{"internal/nativewire", nil, "the wire format is shared by the broker and the client, and knows neither"},
	{"internal/base/zerocopy", []string{"buffer"}, "it moves the pool's pages and knows no protocol"},
	{"internal/base/recordjson", []string{"record"}, "the CLI and the HTTP frontend read records alike"},
	{"internal/base/...", nil, "base packages are leaves"},
	{"internal/lostlogs", []string{"meta"}, "it decides from what brokers report, and does no I/O"},
	{"internal/salvage", []string{"engine", "engine/journal", "engine/plan", "engine/segment", "record", "meta"}, "salvage stores the batches that it is given; who sets records aside is not its business"},
	{"internal/deadletter", []string{"record"}, "dead letters are built from the batches and settings that are handed in"},
	{"internal/repair", []string{"engine", "engine/segment", "record"}, "a repair is planned from what the broker has gathered"},
	{"internal/replication", append([]string{"engine", "replica"}, leaves...), "replication drives the engine from images and frames; the broker supplies both"},
	{"internal/mirror", append([]string{"broker", "group", "internal/admin/groupadmin"}, leaves...), "a mirror reads its source as a client and reaches local logs through package broker"},
	{"internal/gateway/mutation", []string{"broker", "meta"}, "topic changes are authorized and charged without knowing a protocol"},
	{"internal/gateway", append([]string{"internal/gateway/mutation", "internal/admin/offsetreset", "internal/admin/redrive", "broker", "extension", "frontend", "group", "net/stream"}, leaves...), "the gateway authorizes operations and passes them to package broker; it knows no protocol"},
	{"internal/txn", []string{"coord", "record"}, "a coordinator reaches its log through coord"},
	{"internal/cluster/controller", []string{"meta"}, "the controller decides from images and heartbeats"},
	{"internal/cluster/raftnode", []string{"meta"}, "the raft step knows commands and images; storage and transport are handed in"},
	{"internal/cluster/peer", nil, "the peer transport moves bytes and knows no metadata"},
	{"internal/cluster/rpc", []string{"meta", "internal/cluster/peer"}, "peer calls know their methods; the owners supply the types and handlers"},
	{"internal/cluster/...", []string{"meta", "raftctl"}, "membership reaches the broker through cluster.Services"},
	{"internal/tier/objstore", nil, "an object store knows keys and bytes"},
	{"internal/tier/...", append([]string{"engine", "engine/plan", "engine/segment"}, leaves...), "tiered storage sits on the engine"},
	{"internal/security/...", []string{"meta", "frontend"}, "access is decided from settings and the metadata image"},
	{"internal/admin/clusterview", []string{"internal/admin/health", "broker", "group", "lag", "meta"}, "the view gathers figures from brokers and knows no frontend"},
	{"internal/admin/console", append([]string{"broker", "engine", "group", "lag", "extension", "frontend/admin", "internal/admin/...", "internal/gateway", "internal/bench/sizing", "internal/mirror", "internal/tier"}, leaves...), "the console reaches other nodes through clusterview and the gateway, and never through a client port"},
	{"internal/admin/lagverdict", []string{"lag", "internal/admin/health"}, "verdicts are made from the figures that are handed in"},
	{"internal/admin/clusterstatus", []string{"internal/admin/health", "internal/mirror", "meta", "internal/admin/disks"}, "admin tools reach a cluster through the Kafka protocol, as any client would"},
	{"internal/admin/offsetreset", nil, "a reset is planned from what the command or the console supplies"},
	{"internal/admin/redrive", nil, "a re-drive reaches the cluster through its Cluster interface"},
	{"internal/admin/search", []string{"record", "internal/admin/schemas"}, "a search examines the records that it is given"},
	{"internal/admin/recordline", []string{"record", "meta"}, "the CLI and the console print stored records alike"},
	{"internal/admin/salvageadmin", []string{"record", "internal/admin/recordline", "internal/admin/quotafetch"}, "admin tools reach a cluster through the Kafka protocol, as any client would"},
	{"internal/admin/skew", nil, "skew is judged from the figures and keys that it is given"},
	{"internal/admin/...", []string{"meta", "internal/admin/bulk", "internal/admin/quotafetch"}, "admin tools reach a cluster through the Kafka protocol, as any client would"},
	{"internal/bench/sizing", []string{"internal/bench/chart", "engine/plan", "engine/readcache", "internal/writepolicy", "meta"}, "the planner computes with the engine's rules and runs nothing"},
	{"internal/bench/niclab", []string{"internal/bench/...", "internal/drill/devcluster", "internal/drill/loopdev", "internal/drill/netns", "perf"}, "the lab runs the binary and does not link the broker"},
	{"internal/bench/...", []string{"internal/admin/stalladmin", "internal/drill/devcluster", "perf", "client", "record", "meta"}, "benchmarks use a broker as a client does"},
	{"internal/drill/...", []string{"client", "internal/cluster/peer", "internal/security/devcert"}, "drills reach a cluster through its clients only"},
	{"internal/testkit/simengine", append([]string{"engine/..."}, leaves...), "it sets up an engine; the layers above belong to its callers"},
	{"internal/testkit/kubenode", []string{"internal/security/devcert"}, "it runs Kubernetes, and the broker only as an image"},
	{"internal/testkit/testenv", []string{"internal/base/fsinfo"}, "any test may use it"},
	{"internal/testkit/...", []string{"internal/drill/devcluster", "internal/drill/loopdev"}, "test helpers run the binary and do not link the broker"},
	{"internal/test/sim", append([]string{"engine/...", "replica", "coord", "group", "internal/cluster/controller", "internal/cluster/raftnode", "internal/replication"}, leaves...), "the simulation runs only code without goroutines"},
	{"internal/test/cuttest", []string{"engine", "replica", "record"}, "power is cut under the engine with the replica that it will run, and nothing above"},
	{"internal/test/releasetest", []string{"engine/store", "client", "record", "raftctl", "internal/admin/...", "internal/drill/...", "internal/mirror", "internal/tier/..."}, "it reaches brokers as the other suites do, and opens released stores with the library"},
	{"internal/test/...", []string{"client", "record", "raftctl", "internal/admin/...", "internal/drill/...", "internal/mirror", "internal/tier/..."}, "end-to-end suites reach the binary through clients; only stored metadata and remote objects are read directly"},
	{"server/internal/httpapi", []string{"extension", "record"}, "the HTTP frontend uses only what an added frontend can use"},
	{"server/...", everyone, ""},
	{"cmd/...", everyone, ""},
	{"tools/...", everyone, ""},
}

// innards may be imported by everybody: checks that are free in production, names of fields, and the way to
// log what peers provoke.
var innards = []string{"internal/base/...", "internal/admission", "internal/clientmetrics", "internal/cluster/rpc", "internal/deadletter", "internal/layout", "internal/lostlogs", "internal/nativewire", "internal/salvage", "internal/txn", "internal/security", "internal/security/clientauth", "internal/security/jaas", "internal/security/kerberos", "internal/security/tlsconn"}

// scenery may be imported by everybody's tests.
var scenery = []string{"internal/testkit/...", "internal/drill/devcluster", "internal/security/devcert"}

func arrowOf(name string) (arrow, bool) {
	for _, a := range arrows {
		if matches(a.from, name) {
			return a, true
		}
	}
	return arrow{}, false
}

// allows says whether an arrow leads to a package, in one step.
func (a arrow) allows(name string) bool {
	return matches(a.from, name) || matchesAny(a.to, name) || matchesAny(innards, name)
}

// below returns whether a package may reach another through any number of
// arrows: what its tests may import to set the scene.
func below(from arrow, to string) bool {
	seen := map[string]bool{}
	var reaches func(arrow) bool
	reaches = func(a arrow) bool {
		if a.allows(to) {
			return true
		}
		if seen[a.from] {
			return false
		}
		seen[a.from] = true
		for _, next := range arrows {
			if next.from != a.from && a.touches(next) && reaches(next) {
				return true
			}
		}
		return false
	}
	return reaches(from)
}

// touches says whether an arrow leads to packages of another row.
func (a arrow) touches(next arrow) bool {
	for _, pattern := range a.to {
		if pattern == next.from || pattern+"/..." == next.from {
			return true
		}
	}
	return false
}

// checkArrows holds every import of ours against the house. A package's own
// code follows the arrows one step; its tests may import all that lies below.
func checkArrows(t *Tree) (findings []Finding) {
	for _, f := range t.Go {
		row, known := arrowOf(f.Package)
		if !known {
			findings = append(findings, Finding{Path: f.Path, Line: t.line(f.Syntax.Name.Pos()),
				Breach: fmt.Sprintf("package %s has no place in the house", f.Package),
				Remedy: "add its row to arrows in internal/test/lint/arrows.go and to docs/architecture.md, or move it"})
			continue
		}
		for _, spec := range f.Syntax.Imports {
			name, ours := t.ours(importPath(spec))
			if !ours || row.allows(name) || f.Test && (below(row, name) || matchesAny(scenery, name)) {
				continue
			}
			findings = append(findings, Finding{Path: f.Path, Line: t.line(spec.Pos()),
				Breach: fmt.Sprintf("%s must not import %s", f.Package, name),
				Remedy: row.why})
		}
	}
	return findings
}

// homes are libraries that only some packages may import: they shape whatever
// they touch.
var homes = []struct {
	library string // path prefix
	in      []string
	tests   bool // tests anywhere may
	why     string
}{
	{"go.etcd.io/raft/", []string{"raftctl/...", "internal/cluster/raftnode", "internal/test/sim"}, false, "consensus stands beside the data path, in raftctl"},
	{"go.etcd.io/bbolt", []string{"raftctl/..."}, false, "bbolt keeps the metadata log; everything else is stored through engine/disk"},
	{"github.com/panjf2000/gnet/", []string{"net/loop/..."}, false, "event loops live in net/loop"},
	{"github.com/pawelgaczynski/giouring", []string{"engine/disk/giouring"}, false, "the library's rings live in engine/disk/giouring, behind its build tag"},
	{"github.com/twmb/franz-go/pkg/kgo", []string{"internal/test/mirrortest", "internal/mirror", "internal/admin/...", "internal/bench/lab", "internal/drill/...", "cmd/...", "perf/...", "tools/..."}, true, "kgo is a client: the broker never calls itself"},
	{"github.com/twmb/franz-go/pkg/kadm", []string{"internal/test/mirrortest", "internal/admin/...", "internal/bench/lab", "internal/drill/...", "cmd/...", "tools/..."}, true, "kadm is a client: the broker never calls itself"},
	{"github.com/twmb/franz-go/pkg/kmsg", []string{"internal/bench/lab", "internal/bench/wiretap", "internal/mirror", "internal/admin/...", "internal/txn", "internal/security/clientauth", "internal/drill/...", "frontend/kafka/...", "group", "perf/...", "cmd/...", "tools/...", "internal/testkit/ringlogtest"}, true, "Kafka's messages end in frontend/kafka, but for what is stored in Kafka's formats; inside, pass our own types"},
	{"github.com/twmb/franz-go/pkg/kerr", []string{"internal/bench/ending", "internal/mirror", "internal/admin/...", "internal/bench/lab", "internal/security/clientauth", "internal/drill", "frontend/kafka/...", "perf/...", "cmd/...", "tools/..."}, true, "Kafka's error codes are set in frontend/kafka and nowhere else: return a sentinel"},
	{"github.com/spf13/cobra", []string{"cmd/..."}, false, "flags belong to the command line"},
	{"github.com/vbauerster/mpb/", []string{"cmd/..."}, false, "progress bars belong to the command line"},
	{"github.com/prometheus/", []string{"server/...", "frontend/admin/...", "cmd/..."}, true, "export figures as plain structs; frontend/admin and server turn them into metrics"},
	{"github.com/pelletier/go-toml/", []string{"internal/base/flattoml", "internal/bench/lab", "server/...", "cmd/..."}, true, "configuration is read at the edge and handed in as a struct"},
}

// checkLibraries keeps the libraries with a strong shape in their rooms.
func checkLibraries(t *Tree) (findings []Finding) {
	for _, f := range t.Go {
		for _, spec := range f.Syntax.Imports {
			library := importPath(spec)
			for _, home := range homes {
				if !underLibrary(home.library, library) || matchesAny(home.in, f.Package) || f.Test && home.tests {
					continue
				}
				findings = append(findings, Finding{Path: f.Path, Line: t.line(spec.Pos()),
					Breach: fmt.Sprintf("%s must not import %s", f.Package, library),
					Remedy: home.why})
			}
		}
	}
	return findings
}

// underLibrary says whether an import path is the library or lies below it; a
// library that ends in a slash means all below.
func underLibrary(library, path string) bool {
	if len(path) < len(library) || path[:len(library)] != library {
		return false
	}
	return len(path) == len(library) || library[len(library)-1] == '/' || path[len(library)] == '/'
}
