package opstest

// One problem can have several causes, and a remedy that suits one may lose records with another. These tests set up each
// cause, and then do only what status says. README.md lists the causes.

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// incident is a cluster whose victim leads the topic orders, and has the only replica of the topic single.
type incident struct {
	*site
	victim *devcluster.Node
	// healthy is the controller alone, and asked has the brokers that the operator gives to status.
	healthy, asked *site
	network        peerproxy.Network
	startProxy     func(*devcluster.Node)
	stopProxy      map[int32]context.CancelFunc
	disk           *faultfs.FileSystem
	store          string
	acksOne        *kgo.Client
	acknowledged   []string
	// repair ends the fault. The operator thinks of it only if a step has the word repairWord.
	repair     func()
	repairWord string
	// condition is part of the condition of the fix that applies, if that is not the first.
	condition string
	// exported has what the operator was told to save.
	exported string
	// verify checks the records that a cause has added to other topics.
	verify func()
	// chores has the manual steps that resolve still expects.
	chores chores
}

func startIncident(t *testing.T, faultyDisks bool, settings ...string) *incident {
	in, disks := &incident{stopProxy: map[int32]context.CancelFunc{}}, map[int32]*faultfs.FileSystem{}
	t.Cleanup(in.network.Wait)
	options := devcluster.Options{Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3, BasePort: ringlogtest.ClusterPorts(t),
		Settings: slices.Concat(quickSettings, []string{"ringlog.leader.silence.ms=0", "ringlog.disk.free.min.bytes=0"}, settings)}
	in.startProxy = func(n *devcluster.Node) {
		ctx, stop := context.WithCancel(t.Context())
		in.stopProxy[n.ID] = stop
		must(t, in.network.Add(ctx, n, options.ProxyAddress(n)))
	}
	options.Place = in.startProxy
	nodes, err := devcluster.New(options)
	must(t, err)
	for _, n := range nodes.Nodes {
		if faultyDisks {
			disks[n.ID] = faultfs.New(t)
			setDisks(n, disks[n.ID].Path)
		}
	}
	t.Cleanup(nodes.Kill)
	must(t, nodes.Start(t.Context()))
	in.site = &site{Cluster: nodes, t: t}
	in.eventually("cluster status", "is healthy")
	controller := runJSON[struct{ Controller int32 }](in.site, "cluster status").Controller
	in.victim, in.healthy, in.asked = in.Nodes[controller%3], in.only(in.Nodes[controller-1]), in.site
	if in.disk = disks[in.victim.ID]; faultyDisks {
		t.Cleanup(in.disk.Heal)
	}
	in.createOn("orders", in.victim.ID, controller, in.victim.ID%3+1)
	in.createOn("single", in.victim.ID)
	in.acksOne = in.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	in.produce(in.acksOne, "orders", "record-copied")
	in.produce(in.client(), "orders", "record-committed")
	in.produce(in.acksOne, "single", "record-single")
	return in
}

func (in *incident) produce(client *kgo.Client, topic, value string) {
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	must(in.t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	in.acknowledged = append(in.acknowledged, value)
}

// cutOff leaves the victim with a record that a restart would lose.
func (in *incident) cutOff() {
	in.network.Cut(func(from, to int32) bool { return from == in.victim.ID || to == in.victim.ID })
	in.produce(in.acksOne, "orders", "record-alone")
	in.repairWord, in.repair = "network", func() { in.network.Cut(nil) }
}

func (in *incident) failOver() {
	in.healthy.eventually("cluster status", fmt.Sprintf("broker %d is fenced", in.victim.ID))
	in.produce(in.healthy.client(), "orders", "record-newer")
}

// reconnect ends cutOff once the victim's record is certain to be truncated.
func (in *incident) reconnect() {
	in.failOver()
	in.network.Cut(nil)
	in.repair = nil
}

// meetDiskFault makes the victim write to its faulty disk.
func (in *incident) meetDiskFault(repairWord string) {
	in.acksOne.Produce(in.t.Context(), &kgo.Record{Topic: "single"}, nil)
	in.awaitMet(in.disk)
	in.failOver()
	in.network.Cut(nil)
	in.repairWord, in.repair = repairWord, in.disk.Heal
}

// awaitFindings returns the problems, once the first of them has the text.
func (in *incident) awaitFindings(text string) (findings []health.Problem) {
	in.awaitCommand(text, func(ctx context.Context) error {
		output, _ := in.command(ctx, append(in.asked.argv("cluster status --json"), "--timeout", "6s")).Output()
		var status struct{ Findings []health.Problem }
		_ = json.Unmarshal(output, &status)
		if findings = status.Findings; len(findings) == 0 || !strings.Contains(findings[0].Summary+findings[0].Remedy, text) {
			return fmt.Errorf("status has %+v", findings)
		}
		return nil
	})
	return findings
}

// follow takes the first fix whose condition holds. An operator who is told to start a running broker restarts it.
func (in *incident) follow(p health.Problem) {
	fix := p.Fixes[slices.IndexFunc(p.Fixes, func(f adminwire.Fix) bool { return !in.excluded(f.When) })]
	if at := slices.IndexFunc(p.Fixes, func(f adminwire.Fix) bool { return in.condition != "" && strings.Contains(f.When, in.condition) }); at >= 0 {
		fix = p.Fixes[at]
	}
	in.apply(p.Kind, fix)
}

func (in *incident) excluded(condition string) bool {
	if in.victim.Running() {
		return strings.Contains(condition, "process has ended")
	}
	return strings.Contains(condition, "it still runs")
}

func (in *incident) apply(kind health.Kind, fix adminwire.Fix) {
	in.t.Logf("%s: %v", kind, fix)
	for _, step := range fix.Steps {
		in.chores.do(step.Note)
		if step.Node == nil && slices.Contains(step.Command, adminwire.DataDirs) {
			step = step.On(in.healthy.Nodes[0].ID)
		}
		switch {
		case in.excluded(step.Note), step.Action == adminwire.ActionWait:
		case strings.Contains(step.Note, "`ringlog dump"):
			in.export(step)
		case slices.Contains(step.Command, "recover") && !slices.Contains(step.Command, "--join"):
			in.withoutProxies(func() { in.onNode(*step.Node, strings.Join(step.Command, " ")+" --yes") })
		case step.Action == adminwire.ActionRun && step.Node != nil:
			in.onNode(*step.Node, strings.Join(step.Command, " "))
		case step.Action == adminwire.ActionManual:
			if in.repair != nil && strings.Contains(step.Note, in.repairWord) {
				in.repair()
				in.repair = nil
			}
		case step.Action == adminwire.ActionRun:
			in.run(strings.Join(step.Command[1:], " "), "")
		default:
			n := in.Nodes[*step.Node-1]
			if n.Kill(); step.Action != adminwire.ActionStop {
				must(in.t, n.Launch())
			}
		}
	}
}

// export runs on the step's node, or else on every stopped one that has logs.
func (in *incident) export(step adminwire.Step) {
	for _, n := range in.Nodes {
		_, err := os.Stat(n.DataDir + "/logs")
		if step.Node != nil && *step.Node == n.ID || step.Node == nil && !n.Running() && err == nil {
			in.exported += in.onNode(n.ID, strings.Split(step.Note, "`")[1])
		}
	}
}

// withoutProxies is for cluster recover, which takes an open peer port for a running node.
func (in *incident) withoutProxies(do func()) {
	for _, stop := range in.stopProxy {
		stop()
	}
	in.network.Wait()
	do()
	for _, n := range in.Nodes {
		in.startProxy(n)
	}
}

// onNode fills in the placeholders of a command, and runs it without a connection.
func (in *incident) onNode(id int32, command string) string {
	argv := in.Nodes[id-1].Argv
	placeholders := strings.NewReplacer("TOPIC", "orders", adminwire.DataDirs, argv[slices.Index(argv, "--data-dir")+1])
	return in.onHost(strings.Fields(placeholders.Replace(command))[1:]...)
}

func (in *incident) expectNothingLost() {
	if in.repair != nil {
		in.t.Fatalf("no step mentions the %s", in.repairWord)
	}
	must(in.t, in.AwaitInSync(in.t.Context()))
	in.eventually("cluster status", "is healthy")
	salvaged, _ := in.exec(in.argv("salvage export --all")) // there may be none
	kept := in.run("consume orders --until end", "") + in.run("consume single --until end", "") + salvaged + in.exported
	if in.verify != nil {
		in.verify()
	}
	for _, value := range in.acknowledged {
		if !strings.Contains(kept, value) {
			in.t.Errorf("%s is lost; the topics and the salvage have:\n%s", value, kept)
		}
	}
}

func TestFollowingStatusLosesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		says                string
		quick, disk, tiered bool
		cause               func(*incident)
	}{
		"cut off": {says: "cannot reach its peer port", quick: true, cause: func(in *incident) {
			in.cutOff()
			in.failOver()
		}},
		"cut off and asked itself": {says: "no controller", cause: func(in *incident) {
			in.cutOff()
			in.failOver()
			in.asked = in.only(in.victim)
		}},
		"dead proxy": {says: "refuses connections", cause: func(in *incident) {
			in.cutOff()
			in.stopProxy[in.victim.ID]()
			in.failOver()
			in.repair = func() { in.startProxy(in.victim); in.network.Cut(nil) }
		}},
		"all cut off": {says: "no controller", cause: func(in *incident) {
			in.cutOff()
			in.network.Cut(func(_, _ int32) bool { return true })
		}},
		"cut off from a follower": {says: "cannot connect to", cause: func(in *incident) {
			pair := []int32{in.victim.ID, in.victim.ID%3 + 1}
			in.network.Cut(func(from, to int32) bool { return slices.Contains(pair, from) && slices.Contains(pair, to) })
			in.produce(in.acksOne, "orders", "record-uncommitted")
			in.repairWord, in.repair = "connections", func() { in.network.Cut(nil) }
		}},
		"unmounted majority": {says: "Check mounts", cause: func(in *incident) {
			in.Kill()
			bare := []*devcluster.Node{in.victim, in.healthy.Nodes[0]}
			mounts := []func(){in.unmount(bare[0]), in.unmount(bare[1])}
			for _, n := range in.Nodes {
				must(in.t, n.Launch())
			}
			in.repairWord, in.repair = "mount their", func() {
				for _, n := range bare {
					n.Kill()
				}
				for i, n := range bare {
					mounts[i]()
					must(in.t, n.Launch())
				}
			}
		}},
		"crash": {says: "otherwise save its acks=1 records", cause: func(in *incident) {
			in.cutOff()
			in.victim.Kill()
			in.reconnect()
		}},
		"shutdown": {says: "was shut down", cause: func(in *incident) {
			must(in.t, in.victim.Stop())
			in.failOver()
		}},
		"hung disk": {says: "disk is not responding", quick: true, disk: true, cause: func(in *incident) {
			in.cutOff()
			in.disk.Hang(faultfs.Flush, "*")
			in.meetDiskFault("device")
		}},
		"hung disk and then silence": {says: "disk is not responding", disk: true, cause: func(in *incident) {
			in.disk.Hang(faultfs.Flush, "*")
			in.meetDiskFault("device")
			in.awaitFindings("disk is not responding")
			in.victim.Pause()
			must(in.t, pacing.Sleep(in.t.Context(), 5*time.Second)) // the others ask it twice
			in.repair = func() { in.disk.Heal(); in.victim.Resume() }
		}},
		"failed fsync and then a crash": {says: "is fenced", disk: true, cause: func(in *incident) {
			in.cutOff()
			in.disk.Fail(faultfs.Flush, "*.journal", syscall.EIO)
			in.meetDiskFault("")
			in.victim.Kill()
			in.disk.Heal()
			in.repair = nil
		}},
		"failed fsync and then a shutdown": {says: "was shut down", disk: true, cause: func(in *incident) {
			in.cutOff()
			in.disk.Fail(faultfs.Flush, "*.journal", syscall.EIO)
			in.meetDiskFault("")
			_ = in.victim.Stop() // it exits with the disk's error
			in.disk.Heal()
			in.repair = nil
		}},
		"failed fsync": {says: "without a restart", disk: true, cause: func(in *incident) {
			in.cutOff()
			in.disk.Fail(faultfs.Flush, "*.journal", syscall.EIO)
			in.meetDiskFault("repair the d")
		}},
		"swapped mount points":  {says: "something else is mounted", cause: (*incident).swapMountPoints},
		"foreign disk":          {says: "something else is mounted", cause: (*incident).mountForeignDisk},
		"duplicate log":         {says: "on several disks", cause: (*incident).duplicateLog},
		"missing log":           {says: "missing or corrupt log", cause: (*incident).hideLog},
		"missing journal":       {says: "is fenced", cause: (*incident).removeJournals},
		"founded without disks": {says: "belong to another cluster", cause: (*incident).foundAgain},
		"needless recovery":     {says: "another generation", cause: (*incident).recoverNeedlessly},
		"missing last segment":  {says: "missing or corrupt log", cause: func(in *incident) { in.hideSegment(3, "restore the files") }},
		"missing segment":       {says: "no copy can supply", cause: func(in *incident) { in.hideSegment(1, "put them back") }},
		"corrupt segment":       {says: "no copy can supply", cause: (*incident).corruptSegment},
		"missing remote object": {says: "the store lacks", tiered: true, cause: func(in *incident) { in.damageObjects(os.Remove) }},
		"corrupt remote object": {says: "corrupt or truncated", tiered: true, cause: func(in *incident) {
			in.damageObjects(func(path string) error { return os.Truncate(path, 10) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.quick {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			var settings []string
			store := t.TempDir()
			if c.tiered {
				settings = tieredSettings(store)
			}
			in := startIncident(t, c.disk, settings...)
			in.store = store
			c.cause(in)
			for _, p := range in.awaitFindings(c.says) {
				if p.Unhealthy {
					in.follow(p)
				}
			}
			in.expectNothingLost()
		})
	}
}

func TestDoctorNamesAHungDiskAndExits(t *testing.T) {
	t.Parallel()
	hung, s := faultfs.New(t), &site{t: t}
	t.Cleanup(hung.Heal)
	must(t, os.WriteFile(hung.Path+"/ringlog.properties", nil, 0o600))
	hung.Hang(faultfs.Open, "*")
	address := fmt.Sprint("127.0.0.1:", ringlogtest.ClusterPorts(t))
	s.fails([]string{ringlogtest.Binary(t), "--data-dir", hung.Path, "doctor", "--kafka-addr", address, "--admin-addr", "off"},
		hung.Path+" did not finish")
}
