package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/disks"
	"ringlog/admin/doctor"
	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
)

// threeDisks is a broker with three directories, each with two partitions of orders.
type threeDisks struct {
	*ringlogtest.Broker
	script
	t    *testing.T
	root string
	dirs []string
	// last are the replicas in the last directory.
	last []disks.Replica
}

func startThreeDisks(t *testing.T) *threeDisks {
	b := &threeDisks{t: t, root: t.TempDir()}
	b.dirs = []string{filepath.Join(b.root, "a"), filepath.Join(b.root, "b"), filepath.Join(b.root, "c")}
	b.Broker = ringlogtest.Start(t, ringlogtest.Options{DataDirectory: strings.Join(b.dirs, ",")})
	b.script = script{variables: map[string]string{"RINGLOG_BROKERS": b.Address}}
	b.expect(exitOK, "topic create orders --partitions 6")
	var listed []disks.Disk
	b.must(json.Unmarshal([]byte(b.expect(exitOK, "disk list --json")), &listed))
	for i, d := range listed {
		if len(listed) != 3 || d.Path != server.LogsDirectory(b.dirs[i]) || d.State != "online" || len(d.Replicas) != 2 || d.UsableBytes <= 0 || d.TotalBytes < d.UsableBytes {
			t.Fatalf("%+v", listed)
		}
	}
	b.last = listed[2].Replicas
	succeed(t, b.script, "on-the-last-disk\n", "produce", "orders", "--partition", fmt.Sprint(b.last[0].Partition))
	return b
}

func (b *threeDisks) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// expect runs a command line, and returns its standard output.
func (b *threeDisks) expect(want exitCode, line string, words ...string) string {
	b.t.Helper()
	output, complaint, code := b.execute(b.t, strings.NewReader(""), strings.Fields(line)...)
	if code != want {
		b.t.Fatalf("%s: exit code %d, want %d\n%s%s", line, code, want, output, complaint)
	}
	requireAll(b.t, output+complaint, words...)
	return output
}

func (b *threeDisks) get(path string) string {
	response, err := http.Get("http://" + b.AdminAddress + path)
	b.must(err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	b.must(err)
	return string(page)
}

// expectDoctor looks for a finding of the check disk.
func (b *threeDisks) expectDoctor(dirs []string, level doctor.Level, words string) {
	b.t.Helper()
	report, _ := examined(b.t, "--data-dir", strings.Join(dirs, ","), "--kafka-addr", b.Address, "--admin-addr", b.AdminAddress)
	if !slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool {
		return f.Check == "disk" && f.Level == level && strings.Contains(f.Seen, words)
	}) {
		b.t.Errorf("no %s with %q: %+v", level, words, report.Findings)
	}
}

func TestEveryToolShowsAnOfflineDisk(t *testing.T) {
	t.Parallel()
	b := startThreeDisks(t)
	lost, logs := fmt.Sprint("orders-", b.last[0].Partition), server.LogsDirectory(b.dirs[2])
	b.expect(exitOK, "disk list 1 --replicas", lost, logs, "RESERVED BYTES")
	b.expect(exitOK, "disk list --json", `"reserved_bytes"`)
	b.expect(exitNotFound, "disk list 7", "broker 7", "running brokers: 1")
	b.expect(exitOK, "cluster status", "is healthy")
	requireAll(t, b.get("/metrics"), fmt.Sprintf("ringlog_disk_offline{disk=%q} 0", logs), fmt.Sprintf("ringlog_disk_logs{disk=%q} 2", logs),
		fmt.Sprintf("ringlog_disk_append_bytes_total{disk=%q} 0", server.LogsDirectory(b.dirs[1])))

	b.must(errors.Join(os.Rename(b.dirs[2], b.dirs[2]+".unmounted"), os.Mkdir(b.dirs[2], 0o700)))
	b.must(devcluster.Await(t.Context(), "two offline partitions", func(context.Context) error {
		if page := b.get("/metrics"); !strings.Contains(page, "ringlog_cluster_offline_partitions 2") {
			return errors.New("they are not counted")
		}
		return nil
	}))
	b.expect(exitOK, "disk list", logs+" is offline", "online")
	b.expect(exitFailed, "cluster status", "disk "+logs+" of broker 1 is offline", "2 of 6 partitions offline", lost)
	requireAll(t, b.get("/metrics"), fmt.Sprintf("ringlog_disk_offline{disk=%q} 1", logs), fmt.Sprintf("ringlog_disk_free_bytes{disk=%q} 0", logs))
	requireAll(t, b.get("/ui/broker"), "Disk "+logs+" of broker 1 is offline", server.LogsDirectory(b.dirs[1]), "</html>")
	requireAll(t, b.get("/ui/overview"), "1 offline", "2 of 6 partitions offline", "</html>")
	b.expectDoctor(b.dirs, doctor.Error, b.dirs[2]+" is offline")
	b.expectDoctor(b.dirs[:2], doctor.Warning, b.dirs[2]+" was a disk")

	b.Stop()
	b.expect(exitDamaged, "dump --verify --data-dir "+b.dirs[0], logs+" at byte 0: the disk cannot be read", "not checked", "1 place")
	b.expect(exitNotFound, "dump "+lost+" --data-dir "+b.dirs[0], "skipping the disk "+logs)
	b.expect(exitFailed, "disk replace "+b.dirs[1], "needs an empty directory")
	b.expect(exitOK, "disk replace "+b.dirs[2])
	b.expectDoctor(b.dirs, doctor.Warning, b.dirs[2]+" was a disk")
	b.expect(exitDamaged, "dump --verify --data-dir "+b.dirs[0], "the next startup gives it up", lost+": not checked")
}

func TestDumpReadsAllDisksAndNeverMixesCopies(t *testing.T) {
	t.Parallel()
	b := startThreeDisks(t)
	b.expect(exitFailed, "dump --data-dir "+b.dirs[2], "--live")
	b.Kill()
	for _, dir := range b.dirs {
		b.expect(exitOK, "dump --verify --data-dir "+dir, "6 logs", "is whole")
		b.expect(exitOK, "dump orders --records --data-dir "+dir, "on-the-last-disk")
	}
	b.expect(exitOK, "dump --data-dir "+b.dirs[1], "broker 1 of cluster", "disk "+server.LogsDirectory(b.dirs[2])+": 2 logs")

	backup := filepath.Join(t.TempDir(), "backup")
	b.must(drill.CopyDirectory(b.root, backup))
	copies := strings.ReplaceAll(b.DataDirectory, b.root, backup)
	b.expect(exitOK, "dump --verify --data-dir "+copies, "6 logs", "is whole")
	b.expect(exitDamaged, "dump --verify --data-dir "+backup+"/a", "2 logs", "list all its directories")
	b.expect(exitOK, "dump orders --records --data-dir "+backup+"/c", "on-the-last-disk", "copied or moved disk")

	var found storeReport
	b.must(json.Unmarshal([]byte(b.expect(exitOK, "dump --json --data-dir "+copies)), &found))
	log := found.Logs[b.last[0].Partition]
	b.must(drill.CopyDirectory(filepath.Join(log.Disk, log.ID), filepath.Join(backup, "b", "logs", log.ID)))
	b.expect(exitDamaged, "dump --verify --data-dir "+copies, "the log is also in "+backup+"/b/logs")
}
