package opstest

// The scenarios of TestChosenFixLosesOnlyWhatItStates with a tiered store.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/health"
	"ringlog/test/kit/testenv"
)

func tieredSettings(store string) []string {
	return []string{"ringlog.remote.url=file://" + store, "remote.log.manager.task.interval.ms=50", "log.retention.check.interval.ms=100"}
}

// onTiered has record-orders only in the store.
func onTiered(t *testing.T) *incident {
	in := startStandaloneIncident(t, func(in *incident) {
		in.store = t.TempDir() + "/store"
		in.victim.Argv = argvWith(in.victim, tieredSettings(in.store)...)
		t.Cleanup(in.Kill)
	})
	in.run("config set topic orders remote.storage.enable=true segment.ms=100 local.retention.ms=1", "")
	in.awaitOnlyRemote(1)
	return in
}

func (in *incident) objects(pattern string) []string {
	paths, err := filepath.Glob(in.store + pattern)
	if must(in.t, err); len(paths) == 0 {
		in.t.Fatalf("the store has no %s", pattern)
	}
	return paths
}

func (in *incident) awaitSegments(want int) {
	in.awaitCommand(fmt.Sprint(want, " segments"), func(context.Context) error {
		if segments := in.objects("/*/*/*/*.segment"); len(segments) != want {
			return fmt.Errorf("the store has %v", segments)
		}
		return nil
	})
}

func (in *incident) uploadSecond() {
	in.produce(in.client(), "orders", "record-second")
	in.awaitOnlyRemote(2)
}

func (in *incident) remountStore(kind health.Kind) {
	in.whileStopped(func() { unmount(in.t, in.store) })
	in.keepReading("orders")
	in.resolve(kind, "", chores{"mount the store": func() {
		must(in.t, errors.Join(os.Rename(in.store, in.store+".hidden"), os.Rename(in.store+".unmounted", in.store)))
	}})
	in.uploadSecond()
}

func (in *incident) unmountedStoreIsUnreadable() { in.remountStore("tier-records-unreadable") }

func (in *incident) unmountedStoreMismatches() { in.remountStore("tier-store-mismatch") }

// takeNewerStore restores metadata from before the upload of record-second.
func (in *incident) takeNewerStore(meanwhile func()) {
	var restore func()
	in.whileStopped(func() { restore = in.backUp([]string{in.victim.DataDir + "/metadata.db"}) })
	in.uploadSecond()
	in.whileStopped(func() { restore(); meanwhile() })
	in.keepReading("orders")
	in.awaitProblem("tier-records-unreadable", "later state")
	in.resolve("tier-records-unreadable", "no other copy", nil)
}

func (in *incident) newerStore() { in.takeNewerStore(func() {}) }

func (in *incident) recordsInNeitherTier() {
	in.takeNewerStore(func() { must(in.t, os.Remove(in.objects("/*/*/*/*01.segment")[0])) })
	in.resolve("tier-records-unreadable", "it does not", chores{"produce a record": func() { in.produce(in.client(), "orders", "record-third") }}, "record-second")
}

func (in *incident) corruptObjectWithoutABackup() {
	object := in.objects("/*/*/*/*.segment")[0]
	in.uploadSecond()
	must(in.t, os.Truncate(object, 10))
	in.keepReading("orders")
	in.resolve("tier-records-unreadable", "it is lost", chores{filepath.Base(object) + " out of the store": func() { must(in.t, os.Remove(object)) }}, "record-orders")
}

func (in *incident) objectsHeldForACopy() {
	in.whileStopped(func() { (&restoreSite{site: in.site}).snapshot(in.victim)() })
	in.resolve("tier-objects-held", "no other copy", nil)
	in.uploadSecond()
}

func (in *incident) deletionDelayedByAReboot() {
	in.run("topic create brief -p 1 --config remote.storage.enable=true --config segment.ms=100", "")
	in.fill("brief", 1, 1)
	in.awaitSegments(2)
	in.whileStopped(func() {
		for _, marker := range in.objects("/*/owner/mount-*") {
			must(in.t, os.Remove(marker))
		}
	})
	in.awaitCommand("the hold", func(context.Context) error {
		if tail := in.victim.LogTail(20); !strings.Contains(tail, "delaying the deletion") {
			return errors.New(tail)
		}
		return nil
	})
	in.run("topic delete brief --yes", "")
	in.resolve("tier-deletion-delayed", "no other copy", nil)
	in.awaitSegments(1)
}

func (in *incident) clusterID() string { return filepath.Base(filepath.Dir(in.objects("/*/owner")[0])) }

func (in *incident) lostClusterID() {
	dir, former := in.victim.DataDir, in.clusterID()
	in.whileStopped(func() {
		must(in.t, errors.Join(os.Remove(dir+"/metadata.db"), os.Remove(dir+"/ringlog.properties")))
		in.onHost(strings.Fields(fmt.Sprintf("disk identify %s --apply-variables --node-id %d", dir, in.victim.ID))...)
		in.onHost("cluster", "metadata", "reset", "--yes", "--data-dir", dir)
	})
	in.exportFormerCluster(former)
	in.resolve("logs-unlisted", "no longer exist", nil)
}

func (in *incident) exportFormerCluster(id string) {
	in.resolve("tier-cluster-id-changed", "it had tiered topics", chores{
		"tier export --cluster-id": func() { in.exported += in.onHost("tier", "export", "--admin", in.victim.Admin, "--cluster-id", id) },
		"metadata.new-id-": func() {
			markers, err := filepath.Glob(in.victim.DataDir + "/metadata.new-id-*")
			must(in.t, errors.Join(err, os.Remove(markers[0])))
		},
	})
}

func TestTieredRecordsOutliveTheMetadataDisk(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ cluster, keepID bool }{"standalone": {}, "cluster": {cluster: true}, "with the former id": {cluster: true, keepID: true}} {
		t.Run(name, func(t *testing.T) {
			if name != "cluster" {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			s, n, dirs := layOutBroker(t, 2, c.cluster)
			in := &incident{site: s, victim: n, healthy: s, asked: s, store: t.TempDir() + "/store"}
			n.Argv = argvWith(n, tieredSettings(in.store)...)
			t.Cleanup(s.Kill)
			must(t, n.Start(t.Context()))
			s.createOn("orders", n.ID)
			s.run("disk move orders --to "+dirs[1], "")
			in.produce(s.client(), "orders", "record-orders")
			s.run("config set topic orders remote.storage.enable=true segment.ms=100 local.retention.ms=1", "")
			in.awaitOnlyRemote(1)
			former := in.clusterID()

			if s.replaceMetadataDisk(n); c.cluster {
				s.giveUpCluster(n)
			}
			if c.keepID {
				n.Argv = argvWith(n, "cluster-id="+former)
			}
			must(t, n.Start(t.Context()))
			s.run("cluster logs adopt orders", "lack their first offsets")
			if c.keepID {
				in.resolve("tier-store-superseded", "no other copy", nil)
				in.awaitProblem("tier-records-set-aside", "")
				in.exported = s.onHost("tier", "export", "--admin", n.Admin)
				in.resolve("tier-records-set-aside", "you have exported", nil)
			} else {
				s.awaitRemedy("tier-cluster-id-changed", "tier export --cluster-id")
				s.fails([]string{n.Argv[0], "tier", "export", "--admin", n.Admin, "--cluster-id", "mistyped"}, "no segments under cluster id")
				in.exportFormerCluster(former)
			}
			if s.eventually("cluster status", "is healthy"); !strings.Contains(in.exported, "record-orders") {
				t.Errorf("the export is %q", in.exported)
			}
		})
	}
}
