package opstest

// The storage faults of TestFollowingStatusLosesNothing. The records still exist in each, so status must not give them up.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

func (in *incident) whileStopped(change func()) {
	must(in.t, in.victim.Stop())
	change()
	must(in.t, in.victim.Start(in.t.Context()))
}

// addDisks gives the victim two more disks, the first of which has its topics.
func (in *incident) addDisks() (first, second string) {
	first, second = in.victim.DataDir+"b", in.victim.DataDir+"c"
	in.whileStopped(func() { setDisks(in.victim, in.victim.DataDir, first, second) })
	must(in.t, in.AwaitInSync(in.t.Context()))
	for _, topic := range []string{"orders", "single"} {
		in.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, first, in.victim.ID), "")
	}
	in.run("cluster elect orders", "")
	in.produce(in.acksOne, "orders", "record-moved")
	in.produce(in.client(), "orders", "record-replicated")
	return first, second
}

func (in *incident) swapMountPoints() {
	first, second := in.addDisks()
	in.cutOff()
	must(in.t, errors.Join(os.Rename(first, first+".away"), os.Rename(second, first), os.Rename(first+".away", second)))
	in.only(in.victim).awaitRemedy("disk-offline", "something else is mounted")
	in.reconnect()
	in.condition = "mount points"
}

func (in *incident) mountForeignDisk() {
	disk, _ := in.addDisks()
	in.cutOff()
	mount, foreign := unmount(in.t, disk), filepath.Join(disk, "photos")
	must(in.t, os.WriteFile(foreign, nil, 0o600))
	in.only(in.victim).awaitRemedy("disk-offline", "something else is mounted")
	in.reconnect()
	in.repairWord, in.repair = "mount the right disk", func() { must(in.t, os.Remove(foreign)); mount() }
}

// duplicateLog leaves an outdated copy of a log on another disk.
func (in *incident) duplicateLog() {
	first, second := in.addDisks()
	current := filepath.Dir(segmentFiles(in.t, "single", first)[0])
	aside, outdated := second+".aside", filepath.Join(second, "logs", filepath.Base(current))
	in.whileStopped(func() { must(in.t, os.CopyFS(aside, os.DirFS(current))) })
	in.produce(in.client(), "single", "record-current")
	in.whileStopped(func() { must(in.t, os.Rename(aside, outdated)) })
	in.repairWord, in.repair = "move "+outdated, func() { must(in.t, os.Rename(outdated, aside)) }
}

func (in *incident) hide(path, repairWord string) {
	aside := in.victim.DataDir + ".aside"
	must(in.t, os.Rename(path, aside))
	in.repairWord, in.repair = repairWord, func() { must(in.t, os.Rename(aside, path)) }
}

func (in *incident) hideLog() {
	in.whileStopped(func() { in.hide(filepath.Dir(segmentFiles(in.t, "single", in.victim.DataDir)[0]), "restore the files") })
}

// damageSegments damages a log of four segments, of which the victim has the only replica.
func (in *incident) damageSegments(damage func(files []string)) {
	in.createOn("large", in.victim.ID)
	in.only(in.victim).run("config set topic large segment.bytes=1048576", "")
	in.produceLarge(in.client(), "large", fourSegments)
	in.whileStopped(func() { damage(segmentFiles(in.t, "large", in.victim.DataDir)) })
	in.verify = func() { in.expectRecords("large", fourSegments) }
}

func (in *incident) hideSegment(index int, repairWord string) {
	in.damageSegments(func(files []string) { in.hide(files[index], repairWord) })
}

func (in *incident) corruptSegment() {
	in.damageSegments(func(files []string) {
		restore := in.backUp(files[:1])
		flipBit(in.t, "large", 0, in.victim.DataDir)
		in.repairWord, in.repair = "put them back, and restart", func() { restore(); in.whileStopped(func() {}) }
	})
	in.keepReading("large")
}

func (in *incident) backUp(paths []string) (restore func()) {
	saved := map[string][]byte{}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		must(in.t, err)
		saved[path] = content
	}
	return func() {
		for path, content := range saved {
			must(in.t, os.WriteFile(path, content, 0o600))
		}
	}
}

// keepReading makes the broker meet the damage.
func (in *incident) keepReading(topic string) {
	reader := in.client(kgo.ConsumeTopics(topic))
	go func() {
		for !reader.PollFetches(context.Background()).IsClientClosed() {
		}
	}()
}

func (in *incident) damageObjects(damage func(path string) error) {
	in.run("config set topic orders remote.storage.enable=true segment.ms=100 local.retention.ms=1", "")
	in.produce(in.client(), "orders", "record-tiered")
	in.awaitOnlyRemote(3)
	objects, err := filepath.Glob(in.store + "/*/*/*/*.segment")
	must(in.t, err)
	in.repairWord, in.repair = "restore", in.backUp(objects)
	for _, path := range objects {
		must(in.t, damage(path))
	}
	in.keepReading("orders")
}

// removeJournals leaves the only complete replica of single on a broker that is down.
func (in *incident) removeJournals() {
	other := in.Nodes[in.victim.ID%3]
	in.assign("single", in.victim.ID, other.ID)
	must(in.t, in.AwaitInSync(in.t.Context()))
	in.produce(in.client(), "single", "record-journaled")
	in.Kill()
	journals, _ := filepath.Glob(in.victim.DataDir + "/logs/shard-*.journal")
	for _, path := range journals {
		must(in.t, os.Remove(path))
	}
	must(in.t, errors.Join(in.victim.Launch(), in.healthy.Nodes[0].Launch()))
	in.awaitRemedy("logs-unproven", "")
	in.repairWord, in.repair = "start all other", func() { must(in.t, other.Launch()) }
}

// foundAgain starts all nodes without their disks, and then the victim with its disk.
func (in *incident) foundAgain() {
	in.Kill()
	mounts := map[int32]func(){}
	for _, n := range in.Nodes {
		mounts[n.ID] = in.unmount(n)
	}
	must(in.t, in.Start(in.t.Context()))
	must(in.t, in.victim.Stop())
	mounts[in.victim.ID]()
	delete(mounts, in.victim.ID)
	must(in.t, in.victim.Launch())
	in.asked = in.healthy
	in.repairWord, in.repair = "mount the disks", func() {
		for _, mount := range mounts {
			mount()
		}
	}
}

// recoverNeedlessly makes the victim a cluster of its own while the majority survives.
func (in *incident) recoverNeedlessly() {
	in.Kill()
	in.withoutProxies(func() { in.recover(in.victim) })
	majority := &devcluster.Cluster{Nodes: []*devcluster.Node{in.healthy.Nodes[0], in.Nodes[in.victim.ID%3]}}
	must(in.t, errors.Join(majority.Start(in.t.Context()), in.victim.Start(in.t.Context())))
	in.produce(in.only(in.victim).client(), "single", "record-split")
	in.asked = in.healthy
}

func TestRoomForSalvageEndsADisputeWithoutLoss(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t, "ringlog.salvage.max.bytes=1")
	s.restoreAll()
	s.write()
	s.startAndDiscard(s.Nodes[2])
	s.awaitRemedy("partitions-disputed", "Make room for salvage")
	s.run("config set broker 3 ringlog.salvage.max.bytes=100000000", "")
	must(t, s.AwaitInSync(t.Context()))
	s.awaitRemedy("records-salvaged", "salvage replay")
	s.run("salvage replay --all --execute", "")
	s.expect(s.written)
}
