package chaos

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/netns"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

var (
	faultsFlag       = flag.Int("faults", 500, "number of faults")
	durationFlag     = flag.Duration("duration", 0, "add faults until the run has lasted this long")
	seedFlag         = flag.Uint64("seed", testenv.Seed(), "seed of the first cluster's schedule; each further cluster takes the next")
	nodesFlag        = flag.Int("nodes", 4, "number of brokers")
	kindsFlag        = flag.String("kinds", "process,slow,restore,unmount,clone,store,flip,network,power,wipe,reassign", "kinds of fault: process, slow, network, power, wipe, flip, reassign, restore, unmount, clone, store")
	transactionsFlag = flag.Bool("transactions", true, "add a transactional producer")
	settingsFlag     = flag.String("set", "", "more broker settings as name=value, separated by spaces")
	compactFlag      = flag.Bool("compact", false, "use a compacted topic")
)

const (
	session    = 3 * time.Second
	partitions = 6
	// The workload deletes nothing and writes about 30 MB a minute to each disk, and several faults copy a whole data
	// directory. On a single cluster they would get ever slower and then fill the disks, which are in memory.
	faultsPerCluster = 50
)

func TestMain(m *testing.M) {
	errIsolation = netns.Isolate("nft add table ip chaos")
	loopfs.Isolate()
	ringlogtest.Main(m)
}

// lab is the machinery around the brokers.
type lab struct {
	binary    string
	network   network
	disks     map[int32]*loopfs.Disk
	powerCuts int    // of all nodes at once
	store     string // the remote store
	archived  int    // records in archiveTopic
}

func TestChaos(t *testing.T) {
	testenv.SoakOnly(t)
	began, seed := time.Now(), *seedFlag
	for left := *faultsFlag; left > 0 || time.Since(began) < *durationFlag; seed++ {
		faults := faultsPerCluster
		if left > 0 {
			faults = min(faults, left)
		}
		passed := false
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runCluster(t, seed, faults)
			passed = !t.Failed()
		})
		if !passed { // failed or skipped
			return
		}
		left -= faults
	}
}

// runCluster starts a cluster, applies the faults that the seed selects, and checks what the clients saw.
func runCluster(t *testing.T, seed uint64, faults int) {
	l := &lab{network: newNetwork(t, *nodesFlag), binary: ringlogtest.Binary(t), disks: map[int32]*loopfs.Disk{}}
	for id := range l.network.Enter {
		// XFS gets no volatile cache, with which it more often fails to mount after a cut.
		hardware := []loopfs.Hardware{{Kind: loopfs.XFS}, {Kind: loopfs.Ext4, VolatileCache: true}}[id%2]
		l.disks[id] = loopfs.NewDisk(t, hardware, 4<<30, seed+uint64(id))
	}
	var steps []drill.Step
	for kind := range strings.SplitSeq(*kindsFlag, ",") {
		if l.steps()[kind] == nil {
			t.Fatalf("unknown kind of fault %q", kind)
		}
		steps = append(steps, l.steps()[kind]...)
	}
	options := drill.Options{Partitions: partitions, Compact: *compactFlag, Transactions: *transactionsFlag, Interval: 50 * time.Millisecond, Log: func(event string) { t.Log(event) }, Cluster: devcluster.Options{
		Binary: l.binary, Dir: ringlogtest.KeptOnFailure(t), Nodes: *nodesFlag, Place: l.place,
		Settings: []string{
			fmt.Sprint("broker.session.timeout.ms=", session.Milliseconds()), fmt.Sprint("replica.lag.time.max.ms=", 2*session.Milliseconds()),
			"ringlog.replica.stall.ms=300",   // the lag above would turn it off
			"ringlog.leader.silence.ms=1500", // likewise the session timeout, which must be longer
			"admin-allow-remote=true", "broker.rack=rack-{id}", "ringlog.journal.bytes=4MiB", "log.segment.bytes=1048576", "log.roll.ms=10000",
			"ringlog.scrub.interval.ms=5000", "ringlog.scrub.bytes.per.second=64MiB",
		},
	}}
	l.store = filepath.Join(options.Cluster.Dir, "store")
	options.Cluster.Settings = append(options.Cluster.Settings, "ringlog.remote.url=file://"+l.store,
		"log.retention.check.interval.ms=1000", "remote.log.manager.task.interval.ms=1000")
	options.Cluster.Settings = append(options.Cluster.Settings, strings.Fields(*settingsFlag)...)
	options.Cluster.Settings = append(options.Cluster.Settings, ringlogtest.ShardSettings()...)
	report, err := drill.Execute(t.Context(), options, func(ctx context.Context, r *drill.Run) error {
		if err := startLibrdkafka(ctx, t, r); err != nil {
			return err
		}
		return r.Schedule(seed, faults, steps)
	})
	t.Logf("%d faults, %d power cuts of all nodes; %+v", faults, l.powerCuts, report)
	if err != nil || report.Violated() || report.Acknowledged == 0 || *transactionsFlag && report.Transactions == 0 {
		t.Errorf("seed %d: error %v, anomalies %v", seed, err, report.Anomalies)
		l.saveDisks(t, options.Cluster.Dir)
	}
}

func (l *lab) place(node *devcluster.Node) {
	l.network.Place(node)
	node.DataDir = filepath.Join(l.disks[node.ID].Path, "data")
}

func (l *lab) saveDisks(t *testing.T, dir string) {
	for id, disk := range l.disks {
		if err := netns.Feed("", "cp", "-a", "--sparse=always", filepath.Join(disk.Path, "data"), filepath.Join(dir, fmt.Sprint("node-", id))); err != nil {
			t.Log(err)
		}
	}
}
