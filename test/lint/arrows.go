package lint

import (
	"fmt"
	"strings"
)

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
var everyone = []string{"server/...", "perf/...", "admin/...", "extension/...", "net/...", "frontend/...", "client/...", "broker/...", "group/...",
	"replication/...", "cluster/...", "raftctl/...", "meta/...", "engine/...", "record/...", "buffer/...", "internal/..."}

// partOfBroker is the remedy for the packages that package broker is made of.
const partOfBroker = "a part of the broker does not import it: add what it needs to its Host interface"

// arrows narrow what the layers allow. A package's row is the one with the longest pattern that matches it.
var arrows = []arrow{
	{"record/...", nil, "record is a leaf: bytes in, bytes out"},
	{"buffer/...", nil, "buffer is a leaf: it knows memory and nothing of what is kept there"},
	{"meta/...", nil, "meta is a leaf: an image, its deltas and the commands that change it"},
	{"engine/disk/...", []string{"engine/disk/..."}, "the disk seam is a leaf: it moves aligned bytes and knows no log"},
	{"engine/crashtest/...", []string{"engine/...", "engine/replica", "record", "buffer"}, "crashes are explored in the engine with the replica that it will run, and nothing above"},
	{"engine/faulttest/...", []string{"engine/...", "engine/replica", "record", "buffer"}, "disks fail under the engine with the replica that it will run, and nothing above"},
	{"engine/scheduler", []string{"engine/plan"}, "the write policy is pure, so that the planner can share it"},
	{"engine/store", []string{"engine", "engine/disk/...", "engine/readcache", "engine/segment", "engine/storedir", "engine/replica", "record", "buffer"}, "the library links no metadata, network or broker code"},
	{"engine/storedir", []string{"engine/segment"}, "it reads and writes a directory, and runs no engine"},
	{"engine/...", []string{"engine/...", "record", "buffer", "engine/scheduler"}, "the engine knows no broker, replica or cluster: declare an interface in engine and let server wire it"},
	{"frontend", []string{"buffer"}, "the seam between network and protocols knows neither"},
	{"extension", []string{"frontend", "buffer", "record"}, "the public extension API exposes no broker and no internal type"},
	{"net/...", []string{"frontend", "buffer"}, "the network moves frames and knows no protocol: what it needs of one belongs in package frontend"},
	{"frontend/kafka/fetchsession/...", nil, "fetch sessions are numbers and names: who reads and encodes is frontend/kafka"},
	{"frontend/...", append([]string{"frontend", "broker", "group/...", "frontend/topicadmin"}, leaves...), "a protocol reaches the log through package broker only; of coordinators it sees requests and answers"},
	{"broker/internal/node", append([]string{"group/coord", "engine", "engine/plan"}, leaves...), "the view lies below the broker and all of its parts"},
	{"broker/internal/tiering", append([]string{"broker/internal/node", "engine", "engine/replica", "broker/tier/..."}, leaves...), partOfBroker},
	{"broker/internal/repairer", append([]string{"broker/internal/node", "broker/internal/tiering", "engine", "engine/plan", "engine/replica", "replication/repair", "replication", "broker/tier/..."}, leaves...), partOfBroker},
	{"broker/internal/queue", append([]string{"broker/internal/node", "broker/internal/tiering", "group/coord", "engine", "group", "replication"}, leaves...), partOfBroker},
	{"broker/internal/lagwatch", append([]string{"broker/internal/node", "broker/internal/queue", "broker/internal/tiering", "engine", "group", "group/lag"}, leaves...), partOfBroker},
	{"broker/internal/transaction", append([]string{"broker/internal/node", "group/coord", "engine", "group", "engine/replica"}, leaves...), partOfBroker},
	{"broker/...", append([]string{"group", "group/coord", "engine/replica", "engine", "engine/plan", "group/lag", "broker/tier/...", "replication/repair", "replication"}, leaves...), "broker is protocol-free and does no I/O of its own"},
	{"group/...", append([]string{"group/coord"}, leaves...), "a coordinator reaches its log through coord"},
	{"group/coord/...", leaves, "coord reaches a replicated log through its own Log interface"},
	{"engine/replica/...", append([]string{"engine"}, leaves...), "one partition decides from events; who sends them is not its business"},
	{"raftctl/...", []string{"meta", "buffer", "raftctl/raftnode"}, "the control plane stands beside the data path: they meet in a meta.Image only"},
	{"client/...", []string{"record", "buffer", "group/offsetreset", "group/redrive"}, "the client is a library of its own: it shares the batch format, the plan of a reset and the loop of a re-drive, and nothing else"},
	{"examples/...", []string{"client", "engine/store", "extension", "server", "server/servertest"}, "examples use the public API"},
	{"perf/commit/...", []string{"perf", "engine/...", "engine/replica", "record", "buffer"}, "the storage engine is measured with the replica that a broker gives it, and nothing above"},
	{"perf", []string{"perf/pacer", "perf/watchdog", "perf/wiretap", "client", "record", "buffer", "engine/disk/..."}, "a load generator sees what a client and a disk see"},
	{"admin/doctor/gather/...", []string{"admin/doctor", "engine/disk/...", "engine/segment"}, "facts are gathered from the system and the disk seam; what a configuration or a broker says is handed in"},
	{"admin/doctor/...", nil, "doctor judges facts that it is given"},
	{"group/lag/...", nil, "lag reckons with what it is given: who looks is the broker, or the command line from outside"},
	{"admin/dump/...", []string{"engine/resync", "engine/segment", "engine/journal", "engine/plan", "engine/storedir", "engine/replica", "record", "meta", "raftctl"}, "what is stored is read with the decoders of its owners, and no engine runs"},
	{"broker/admission", []string{"record"}, "request memory is accounted without knowing a protocol"},
	{"broker/clientmetrics", []string{"record", "meta"}, "client metrics know no wire protocol and no broker"},
	{"internal/nativewire", nil, "the wire format is shared by the broker and the client, and knows neither"},
	{"net/zerocopy", []string{"buffer"}, "it moves the pool's pages and knows no protocol"},
	{"record/recordjson", []string{"record"}, "the CLI and the HTTP frontend read records alike"},
	{"internal/adminwire", nil, "the wire format is shared by the broker and its tools, and knows neither"},
	{"internal/auth/...", nil, "authentication mechanisms know no listener and no metadata"},
	{"admin/endpoint", []string{"frontend"}, "the admin port serves the resources that it is given"},
	{"internal/base/...", nil, "base packages are leaves"},
	{"replication/lostlogs", []string{"meta"}, "it decides from what brokers report, and does no I/O"},
	{"replication/salvage", []string{"engine", "engine/journal", "engine/plan", "engine/segment", "record", "meta"}, "salvage stores the batches that it is given; who sets records aside is not its business"},
	{"group/deadletter", []string{"record"}, "dead letters are built from the batches and settings that are handed in"},
	{"replication/repair", []string{"engine", "engine/segment", "record"}, "a repair is planned from what the broker has gathered"},
	{"replication", append([]string{"engine", "engine/replica"}, leaves...), "replication drives the engine from images and frames; the broker supplies both"},
	{"broker/mirror", append([]string{"broker", "group", "group/groupadmin"}, leaves...), "a mirror reads its source as a client and reaches local logs through package broker"},
	{"frontend/topicadmin", []string{"broker", "meta"}, "topic changes are authorized and charged without knowing a protocol"},
	{"extension/gateway", append([]string{"frontend/topicadmin", "group/offsetreset", "group/redrive", "broker", "extension", "frontend", "group", "net/stream"}, leaves...), "the gateway authorizes operations and passes them to package broker; it knows no protocol"},
	{"group/txn", []string{"group/coord", "record"}, "a coordinator reaches its log through coord"},
	{"cluster/controller", []string{"meta"}, "the controller decides from images and heartbeats"},
	{"raftctl/raftnode", []string{"meta"}, "the raft step knows commands and images; storage and transport are handed in"},
	{"cluster/peer", nil, "the peer transport moves bytes and knows no metadata"},
	{"cluster/rpc", []string{"meta", "cluster/peer"}, "peer calls know their methods; the owners supply the types and handlers"},
	{"cluster/...", []string{"meta", "raftctl"}, "membership reaches the broker through cluster.Services"},
	{"broker/tier/objstore", nil, "an object store knows keys and bytes"},
	{"broker/tier/...", append([]string{"engine", "engine/plan", "engine/segment"}, leaves...), "tiered storage sits on the engine"},
	{"frontend/security", []string{"meta", "frontend", "internal/auth/..."}, "access is decided from settings and the metadata image"},
	{"admin/clusterview", []string{"admin/health", "broker", "group", "group/lag", "meta"}, "the view gathers figures from brokers and knows no frontend"},
	{"admin/console", append([]string{"broker", "engine", "group", "group/lag", "extension", "admin/...", "group/offsetreset", "group/redrive", "extension/gateway", "admin/sizing", "broker/mirror", "broker/tier"}, leaves...), "the console reaches other nodes through clusterview and the gateway, and never through a client port"},
	{"admin/lagverdict", []string{"group/lag", "admin/health"}, "verdicts are made from the figures that are handed in"},
	{"admin/clusterstatus", []string{"admin/health", "broker/mirror", "meta", "admin/disks"}, "admin tools reach a cluster through the Kafka protocol, as any client would"},
	{"group/offsetreset", nil, "a reset is planned from what the command or the console supplies"},
	{"group/redrive", nil, "a re-drive reaches the cluster through its Cluster interface"},
	{"admin/search", []string{"record", "admin/schemas"}, "a search examines the records that it is given"},
	{"admin/recordline", []string{"record", "meta"}, "the CLI and the console print stored records alike"},
	{"admin/salvageadmin", []string{"record", "admin/recordline", "admin/quotafetch"}, "admin tools reach a cluster through the Kafka protocol, as any client would"},
	{"admin/skew", nil, "skew is judged from the figures and keys that it is given"},
	{"admin/...", []string{"meta", "group/groupadmin", "group/redrive", "admin/quotafetch"}, "admin tools reach a cluster through the Kafka protocol, as any client would"},
	{"admin/sizing", []string{"internal/base/chart", "engine/plan", "engine/readcache", "engine/scheduler", "meta"}, "the planner computes with the engine's rules and runs nothing"},
	{"perf/niclab", []string{"perf/...", "admin/sizing", "admin/drill/devcluster", "admin/drill/loopdev", "admin/drill/netns", "perf"}, "the lab runs the binary and does not link the broker"},
	{"perf/...", []string{"admin/sizing", "admin/stalladmin", "admin/drill/devcluster", "perf", "client", "record", "meta"}, "benchmarks use a broker as a client does"},
	{"admin/drill/...", []string{"client", "cluster/peer", "internal/auth/devcert"}, "drills reach a cluster through its clients only"},
	{"test/kit/simengine", append([]string{"engine/..."}, leaves...), "it sets up an engine; the layers above belong to its callers"},
	{"test/kit/kubenode", []string{"internal/auth/devcert"}, "it runs Kubernetes, and the broker only as an image"},
	{"test/kit/testenv", []string{"internal/base/fsinfo"}, "any test may use it"},
	{"test/kit/...", []string{"admin/drill/devcluster", "admin/drill/history", "admin/drill/loopdev"}, "test helpers run the binary and do not link the broker"},
	{"test/sim", append([]string{"engine/...", "engine/replica", "group/coord", "group", "cluster/controller", "raftctl/raftnode", "replication"}, leaves...), "the simulation runs only code without goroutines"},
	{"test/clientsim", append([]string{"client", "admin/drill/history", "frontend/...", "broker", "engine/...", "group"}, leaves...), "it assembles brokers without sockets or a quorum"},
	{"test/cuttest", []string{"engine", "engine/replica", "record"}, "power is cut under the engine with the replica that it will run, and nothing above"},
	{"test/nativetest", []string{"client", "server/servertest", "broker/brokertest", "extension", "frontend", "frontend/native"}, "it runs the native client against brokers in its own process, on sockets or in simulated time"},
	{"test/releasetest", []string{"engine/store", "client", "record", "raftctl", "admin/...", "admin/drill/...", "broker/mirror", "broker/tier/..."}, "it reaches brokers as the other suites do, and opens released stores with the library"},
	{"test/...", []string{"client", "record", "raftctl", "admin/...", "admin/drill/...", "broker/mirror", "broker/tier/..."}, "end-to-end suites reach the binary through clients; only stored metadata and remote objects are read directly"},
	{"extension/httpapi", []string{"extension", "record"}, "the HTTP frontend uses only what an added frontend can use"},
	{"server/...", everyone, ""},
	{"cmd/...", everyone, ""},
	{"tools/...", append([]string{"test/kit/..."}, everyone...), ""},
}

// innards may be imported by every package in their layer or above: checks that are free in production, names of fields, and the way to
// log what peers provoke.
var innards = []string{"internal/base/...", "internal/adminwire", "group/census", "group/queuetag", "group/share", "group/streams", "net/zerocopy", "record/recordjson",
	"broker/admission", "broker/clientmetrics", "cluster/rpc", "group/deadletter", "replication/lostlogs", "internal/nativewire", "replication/salvage", "group/txn", "frontend/security", "internal/auth/clientauth", "internal/auth/jaas", "internal/auth/kerberos", "internal/auth/securedial", "internal/auth/tlsconn"}

// scenery may be imported by everybody's tests.
var scenery = []string{"admin/drill/history", "test/kit/...", "admin/drill/devcluster", "internal/auth/devcert"}

func arrowOf(name string) (row arrow, found bool) {
	root := func(a arrow) string { return strings.TrimSuffix(a.from, "/...") }
	for _, a := range arrows {
		if matches(a.from, name) && (!found || len(root(a)) > len(root(row)) || a.from == name) {
			row, found = a, true
		}
	}
	return row, found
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
				Remedy: "add its row to arrows in test/lint/arrows.go and to docs/internals/architecture.md, or move it"})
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
	{"go.etcd.io/raft/", []string{"raftctl/...", "raftctl/raftnode", "test/sim"}, false, "consensus stands beside the data path, in raftctl"},
	{"go.etcd.io/bbolt", []string{"raftctl/..."}, false, "bbolt keeps the metadata log; everything else is stored through engine/disk"},
	{"github.com/panjf2000/gnet/", []string{"net/loop/..."}, false, "event loops live in net/loop"},
	{"github.com/pawelgaczynski/giouring", []string{"engine/disk/giouring"}, false, "the library's rings live in engine/disk/giouring, behind its build tag"},
	{"github.com/twmb/franz-go/pkg/kgo", []string{"test/mirrortest", "test/kit/tracked", "broker/mirror", "admin/...", "group/groupadmin", "group/offsetreset", "group/redrive", "internal/base/bulk", "perf/lab", "admin/drill/...", "cmd/...", "perf/...", "tools/..."}, true, "kgo is a client: the broker never calls itself"},
	{"github.com/twmb/franz-go/pkg/kadm", []string{"test/mirrortest", "test/kit/tracked", "admin/...", "group/groupadmin", "group/offsetreset", "group/redrive", "internal/base/bulk", "perf/lab", "admin/drill/...", "cmd/...", "tools/..."}, true, "kadm is a client: the broker never calls itself"},
	{"github.com/twmb/franz-go/pkg/kmsg", []string{"perf/lab", "perf/wiretap", "broker/mirror", "admin/...", "group/txn", "internal/auth/clientauth", "admin/drill/...", "frontend/kafka/...", "group", "group/groupadmin", "perf/...", "cmd/...", "tools/...", "test/kit/ringlogtest"}, true, "Kafka's messages end in frontend/kafka, but for what is stored in Kafka's formats; inside, pass our own types"},
	{"github.com/twmb/franz-go/pkg/kerr", []string{"perf/ending", "broker/mirror", "admin/...", "group/groupadmin", "group/offsetreset", "group/redrive", "internal/base/bulk", "perf/lab", "internal/auth/clientauth", "admin/drill", "frontend/kafka/...", "perf/...", "cmd/...", "tools/..."}, true, "Kafka's error codes are set in frontend/kafka and nowhere else: return a sentinel"},
	{"github.com/spf13/cobra", []string{"cmd/..."}, false, "flags belong to the command line"},
	{"github.com/vbauerster/mpb/", []string{"cmd/..."}, false, "progress bars belong to the command line"},
	{"github.com/prometheus/", []string{"server/...", "admin/endpoint/...", "cmd/..."}, true, "export figures as plain structs; admin/endpoint and server turn them into metrics"},
	{"github.com/pelletier/go-toml/", []string{"internal/base/flattoml", "perf/lab", "server/...", "cmd/..."}, true, "configuration is read at the edge and handed in as a struct"},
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
