package opstest

// The scenarios of TestChosenFixLosesOnlyWhatItStates with failed disks and damaged files.

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/faultfs"
)

func onFaultyStandalone(t *testing.T) *incident {
	disk := faultfs.New(t)
	in := startStandaloneIncident(t, func(in *incident) { in.disk = disk; setDisks(in.victim, disk.Path) })
	t.Cleanup(disk.Heal)
	return in
}

func (in *incident) moveTo(topic, disk string) {
	in.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, disk, in.victim.ID), "")
}

// snapshotDisk copies a disk of the running victim. swap exchanges the disk and its copy.
func (in *incident) snapshotDisk(disk string) (swap func()) {
	in.victim.Pause()
	must(in.t, os.CopyFS(disk+".copy", os.DirFS(disk)))
	in.victim.Resume()
	return func() {
		must(in.t, errors.Join(os.Rename(disk, disk+".away"), os.Rename(disk+".copy", disk), os.Rename(disk+".away", disk+".copy")))
	}
}

func (in *incident) deadDataDisk() {
	disk, _ := in.addDisks()
	unmount(in.t, disk)
	in.resolve("disk-offline", "the disk is lost", nil)
	in.resolve("logs-lost", "the files are gone", nil, "record-single")
}

func (in *incident) failedLogsNeedAnUnmount() {
	in.cutOff()
	in.disk.Fail(faultfs.Flush, "*.journal", syscall.EIO)
	in.meetDiskFault("repair the d")
	in.resolve("logs-failed", "must be unmounted", nil)
}

// detachAlone takes away the disk that has the only copy of a record.
func (in *incident) detachAlone() (disk string, mount func()) {
	disk, _ = in.addDisks()
	in.cutOff()
	mount = unmount(in.t, disk)
	in.only(in.victim).awaitRemedy("disk-offline", "")
	in.reconnect()
	return disk, mount
}

func (in *incident) offlineDiskIsCopied() {
	disk, _ := in.detachAlone()
	in.resolve("disk-offline", "cannot be repaired while", chores{"except ringlog.medium": func() {
		must(in.t, os.CopyFS(disk, os.DirFS(disk+".unmounted")))
		hideCopy(in.t.(*testing.T), disk)
	}})
}

func (in *incident) diskIsNotReopened() {
	disk, mount := in.detachAlone()
	must(in.t, os.WriteFile(disk+".unmounted/ringlog.accept", nil, 0o600))
	mount()
	in.awaitProblem("disk-offline", "needs a restart")
	in.resolve("disk-offline", "", nil)
}

// The older copy gets online because its log cannot be opened, and so compared, at first.
func (in *incident) divergedCopies() {
	faulty := faultfs.New(in.t)
	in.t.Cleanup(in.Kill)
	disk := faulty.Path + "/disk"
	in.whileStopped(func() { setDisks(in.victim, in.victim.DataDir, disk) })
	in.moveTo("orders", disk)
	in.whileStopped(func() {})
	swap := in.snapshotDisk(disk)
	in.produce(in.client(), "orders", "record-newer")
	faulty.Fail(faultfs.Read, "log.meta", syscall.EMFILE)
	swap()
	in.awaitProblem("disk-offline", "")
	in.awaitProblem("logs-failed", "")
	faulty.Heal()
	in.awaitProblem("disk-offline", "each copy may lack")
	in.resolve("disk-offline", "", chores{"copy to give up": swap, "copy to keep": swap})
}

// The device stays mounted, and loses writes that it had confirmed.
func (in *incident) olderMetadataDisk() {
	in.whileStopped(func() {})
	files, _ := filepath.Glob(in.disk.Path + "/logs/shard-*")
	files = append(files, segmentFiles(in.t, "orders", in.disk.Path)...)
	older := in.backUp(files)
	in.produce(in.client(), "orders", "record-newer")
	right := in.backUp(files)
	in.disk.Fail(faultfs.Flush, "*.journal", syscall.EIO)
	_ = in.sendOnce("single")
	in.awaitMet(in.disk)
	in.victim.Pause()
	older()
	in.disk.Heal()
	in.victim.Resume()
	in.awaitProblem("disk-offline", "older copy")
	in.resolve("disk-offline", "", chores{"mount the right disk": right})
}

// outdateLog moves orders to the second disk, kills the victim and restores the first disk, which then has an outdated copy.
func (in *incident) outdateLog() (first, second string) {
	first, second = in.addDisks()
	swap := in.snapshotDisk(first)
	in.moveTo("orders", second)
	in.produce(in.client(), "orders", "record-newer")
	in.victim.Kill()
	swap()
	hideCopy(in.t.(*testing.T), first)
	return first, second
}

func (in *incident) moveOutdatedCopy(disk string) {
	outdated := filepath.Dir(segmentFiles(in.t, "orders", disk)[0])
	in.awaitProblem("logs-withheld", "on several disks")
	in.resolve("logs-withheld", "", chores{"move " + outdated: func() { must(in.t, os.Rename(outdated, disk+".aside")) }})
}

func (in *incident) givenUpDiskReturns() {
	first, second := in.outdateLog()
	mount := unmount(in.t, second)
	setDisks(in.victim, in.victim.DataDir, first)
	in.launchAll()
	in.resolve("logs-withheld", "", chores{"list the disk": func() { mount(); setDisks(in.victim, in.victim.DataDir, first, second) }})
	in.moveOutdatedCopy(first)
}

func (in *incident) lateDiskContradictsALog() {
	first, second := in.addDisks()
	swaps := map[string]func(){first: in.snapshotDisk(first), in.victim.DataDir: in.snapshotDisk(in.victim.DataDir)}
	in.moveTo("orders", second)
	in.produce(in.client(), "orders", "record-newer")
	in.victim.Kill()
	for disk, swap := range swaps {
		swap()
		must(in.t, os.WriteFile(disk+"/ringlog.accept", nil, 0o600))
	}
	mount := unmount(in.t, second)
	must(in.t, in.victim.Start(in.t.Context()))
	mount()
	in.awaitProblem("disk-offline", "needs a restart")
	in.resolve("disk-offline", "", nil)
	in.moveOutdatedCopy(first)
}

func (in *incident) logsAcceptedWithoutADisk() {
	second := in.victim.DataDir + "b"
	in.whileStopped(func() { setDisks(in.victim, in.victim.DataDir, second) })
	in.moveTo("single", second)
	var mount func()
	in.whileStopped(func() { mount = unmount(in.t, second); forgetMedium(in.t, in.victim.DataDir) })
	in.resolve("logs-withheld", "was not restored", nil)
	in.produce(in.client(), "orders", "record-meanwhile")
	in.resolve("disk-offline", "", chores{"mount it": mount})
}

func (in *incident) diskOfAnInterruptedMoveReturns() {
	first, second := in.addDisks()
	must(in.t, in.victim.Stop())
	log := filepath.Dir(segmentFiles(in.t, "orders", first)[0])
	must(in.t, errors.Join(os.CopyFS(filepath.Join(second, "logs", filepath.Base(log)), os.DirFS(log)), os.Rename(log, log+".0123456789abcdef.moved")))
	in.replaceMetadataDisk(in.victim)
	mount := unmount(in.t, second)
	setDisks(in.victim, in.victim.DataDir, first)
	in.launchAll()
	in.awaitProblem("logs-withheld", "interrupted move")
	in.resolve("logs-withheld", "", chores{"all its disks": func() { mount(); setDisks(in.victim, in.victim.DataDir, first, second) }})
	in.resolve("logs-unlisted", "no longer exist", nil)
}

// crashWithJournal returns where the journal of the killed victim has record-damaged. Later frames follow it.
func (in *incident) crashWithJournal(disk string) (journal string, offset int64) {
	client := in.client()
	in.produce(client, "single", "record-damaged")
	in.produce(client, "single", "record-after")
	in.produce(client, "orders", "record-last")
	in.victim.Kill()
	journals, _ := filepath.Glob(disk + "/logs/shard-*.journal")
	for _, path := range journals {
		content, err := os.ReadFile(path)
		if must(in.t, err); bytes.Contains(content, []byte("record-damaged")) {
			return path, int64(bytes.Index(content, []byte("record-damaged")))
		}
	}
	in.t.Fatal("no journal has the record")
	return "", 0
}

func (in *incident) acceptLogEnds() {
	in.resolve("logs-unproven", "no other replica", chores{"follow logs-lost": func() {
		must(in.t, in.victim.Start(in.t.Context()))
		in.resolve("logs-lost", "the files are gone", nil, "record-damaged")
	}})
}

// A flipped bit in the journal's last frame, outside its batch, looks like a torn write.
func (in *incident) keptBatches() {
	journal, _ := in.crashWithJournal(in.victim.DataDir)
	content, err := os.ReadFile(journal)
	must(in.t, err)
	const beforeBatch = 75 // the headers of the batch and its record take 67 bytes
	corrupt(in.t, journal, int64(bytes.Index(content, []byte("record-last"))-beforeBatch))
	in.launchAll()
	kept := in.awaitProblem("batches-kept", "")
	_, file, _ := strings.Cut(kept.Summary, "such as ")
	in.exported += in.onNode(in.victim.ID, strings.Replace(strings.Split(kept.Remedy, "`")[1], "FILE", file, 1))
	must(in.t, os.Remove(file))
}

func (in *incident) damagedJournal() {
	journal, offset := in.crashWithJournal(in.victim.DataDir)
	corrupt(in.t, journal, offset)
	in.resolve("broker-down", "process has ended", nil)
	in.acceptLogEnds()
}

func (in *incident) unreadableJournal() {
	journal, offset := in.crashWithJournal(in.disk.Path)
	in.disk.BadSector(filepath.Base(journal), offset)
	in.fails(in.victim.Argv, "run ringlog disk repair")
	in.onHost("disk", "repair", in.disk.Path, "--execute")
	in.resolve("broker-down", "process has ended", nil)
	in.acceptLogEnds()
}

func (in *incident) unhealthyWithAHungDisk() {
	in.disk.Hang(faultfs.Flush, "*.journal")
	in.acksOne.Produce(in.t.Context(), &kgo.Record{Topic: "single"}, nil)
	in.resolve("broker-unhealthy", "", chores{"its disk": in.disk.Heal})
}

func (in *incident) unhealthyAfterAMetadataWrite() {
	in.disk.Fail(faultfs.Flush, "metadata.db", syscall.EIO)
	in.fails(append(in.argv("topic create other"), "--timeout", "5s"), "")
	in.resolve("broker-unhealthy", "", chores{"its disk": in.disk.Heal})
	in.resolve("broker-unhealthy", "still fails", nil)
}

func (in *incident) intactReplicaAbsent() {
	in.createOn("large", in.victim.ID, in.third().ID)
	in.only(in.victim).run("config set topic large segment.bytes=1048576", "")
	in.produceLarge(in.client(), "large", fourSegments)
	must(in.t, in.third().Stop())
	in.whileStopped(func() { must(in.t, os.Remove(segmentFiles(in.t, "large", in.victim.DataDir)[1])) })
	in.awaitProblem("records-unreadable", "do not respond")
	in.victim = in.third() // whose process has ended
	in.resolve("records-unreadable", "", nil)
	in.verify = func() { in.expectRecords("large", fourSegments) }
}
