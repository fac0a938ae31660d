package server

import (
	"errors"
	"os"
	"strings"
	"testing"

	"ringlog/internal/base/fsinfo"
	"ringlog/server/internal/nodedir"
)

const needsMedia = "this file system does not tell a file from its copy; the test runs on Linux with TMPDIR on ext4, XFS or tmpfs"

func requireMedia(t *testing.T) {
	if fsinfo.MediumOf(diskTempDir(t)) == "" {
		t.Skip(needsMedia)
	}
}

// newCrashedNode leaves the files as a broker has them while it runs.
func newCrashedNode(t *testing.T, settings string) movingNode {
	requireMedia(t)
	n := newMovingNode(t, settings)
	startAndCrash(t, settings)
	return n
}

// startAndCrash undoes what the shutdown writes to the media, the locks and the given files.
func startAndCrash(t *testing.T, settings string, files ...string) {
	s := start(t, disksConfig(t, settings))
	for _, dir := range s.disks.witnesses() {
		files = append(files, dir+"/"+nodedir.Medium, dir+"/"+nodedir.LockName)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		mustSucceed(t, err)
		defer func() { mustSucceed(t, os.WriteFile(file, text, 0o600)) }()
	}
	stop(t, s)
}

func mountCopy(t *testing.T, dir string) (mountRight func()) {
	mustSucceed(t, errors.Join(os.Rename(dir, dir+".right"), os.CopyFS(dir, os.DirFS(dir+".right"))))
	return func() { mustSucceed(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".right", dir))) }
}

func expectUnprovenCopy(t *testing.T, settings string) {
	t.Helper()
	s := start(t, disksConfig(t, settings))
	if w := s.healthFacts().Withheld; len(w) != 1 || !w[0].Restored || !w[0].Unproven {
		t.Errorf("status has %+v", w)
	}
	stop(t, s)
}

func TestCopyOfACrashedDiskNeedsAcceptance(t *testing.T) {
	for name, c := range map[string]struct{ dirs, metadata, copied, acceptOn string }{
		"data":              {"log.dirs=a,b", "a", "b", "b"},
		"only data":         {"log.dirs=a metadata.log.dir=m", "m", "a", "a"},
		"metadata":          {"log.dirs=a,b", "a", "a", "a"},
		"separate metadata": {"log.dirs=a,b metadata.log.dir=m", "m", "m", "a"},
	} {
		for remedy, accept := range map[string]bool{"mount": false, "accept": true} {
			t.Run(name+"/"+remedy, func(t *testing.T) {
				n := newCrashedNode(t, c.dirs)
				mountRight := mountCopy(t, c.copied)
				for range 2 {
					if c.copied == c.metadata {
						expectNoStartup(t, c.dirs, needsAccept(errMayBeOlder, absolute(c.acceptOn)).Error())
					} else {
						expectUnprovenCopy(t, c.dirs)
					}
				}
				if accept {
					mustSucceed(t, AcceptDiskCopies(c.acceptOn))
				} else {
					mountRight()
				}
				for range 2 {
					n.expectIn(c.metadata, c.dirs)
				}
			})
		}
	}
}

func TestCopyOfADiskThatNeedsNoAcceptance(t *testing.T) {
	const dirs = "log.dirs=a,b"
	for name, history := range map[string]func(movingNode){
		"whole node":                func(n movingNode) { mountCopy(n.T, "a"); mountCopy(n.T, "b") },
		"data after a shutdown":     func(n movingNode) { n.expectIn("a", dirs); mountCopy(n.T, "b") },
		"metadata after a shutdown": func(n movingNode) { n.expectIn("a", dirs); mountCopy(n.T, "a") },
		"without the record, as status advises": func(n movingNode) {
			mountCopy(n.T, "b")
			mustSucceed(n.T, os.Remove("b/"+nodedir.Medium))
		},
		"new permissions": func(n movingNode) { mustSucceed(n.T, os.Chmod("b/"+nodedir.Medium, 0o660)) },
		"unwritable record": func(n movingNode) {
			mustSucceed(n.T, errors.Join(os.Remove("b/"+nodedir.Medium), os.Mkdir("b/"+nodedir.Medium, 0o700)))
		},
		"after a rollback": func(n movingNode) {
			for _, p := range probeAll([]string{"a", "b"}) {
				p.label.variables = variablesUnknown
				mustSucceed(n.T, nodedir.ReplaceFile(p.path, nodedir.Label, p.label.text()))
			}
			mountCopy(n.T, "b")
			defer blockList(n.T)()
			expectNoStartup(n.T, dirs, nodedir.Properties)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCrashedNode(t, dirs)
			history(n)
			for range 2 {
				n.expectIn("a", dirs)
			}
		})
	}
}

func TestCopyOfAStoppedDiskWhoseLabelWasNotRenewed(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newCrashedNode(t, dirs)
	mountCopy(t, "b")
	mustSucceed(t, writeMedium("b", mediumStopped))
	expectUnprovenCopy(t, dirs)
	mountCopy(t, "a")
	expectUnprovenCopy(t, dirs)
}

func TestCopyOfADiskKeepsTheMetadataInPlace(t *testing.T) {
	newCrashedNode(t, "log.dirs=a metadata.log.dir=m")
	mountCopy(t, "a")
	expectNoStartup(t, "log.dirs=a metadata.log.dir=n", "may be older")
}

func TestCopyOfACrashedDiskIsMountedLate(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newCrashedNode(t, dirs)
	mountRight := mountCopy(t, "b")
	mount := unmount(t, "b")
	s := start(t, disksConfig(t, dirs))
	mount()
	waitUntil(t, "the copy is rejected", func() bool { d := s.healthFacts().Disks[1]; return d.Older && d.MayBeComplete })
	mustSucceed(t, os.Rename("b", "copy"))
	mountRight()
	waitUntil(t, "the disk returns", func() bool { return len(s.disks.offlineDisks()) == 0 })
}

func TestDiskMediumFormat(t *testing.T) {
	requireMedia(t)
	fixture, err := nodedir.ReadSmall("testdata/disks/" + nodedir.Medium + "-1")
	mustSucceed(t, err)
	dir := t.TempDir()
	for text, want := range map[string]foundMedium{
		fixture:                  {state: mediumServing, copied: true},
		fixture[:len(fixture)-1]: {},
		"ringlog medium 2\n" + fixture[len(mediumHeader):]: {},
	} {
		mustSucceed(t, nodedir.WriteFile(dir+"/"+nodedir.Medium, text))
		if got := readMedium(dir); got != want {
			t.Errorf("%q: got %+v", text, got)
		}
		if mustSucceed(t, writeMedium(dir, mediumServing)); !readMedium(dir).original {
			t.Errorf("%q was not replaced", text)
		}
	}
}

func TestCopyOfTheMetadataWhileADiskIsMissing(t *testing.T) {
	const dirs = "log.dirs=a,b"
	for name, remedy := range map[string]func(t *testing.T, mount func()){
		"whole node": func(t *testing.T, mount func()) { mount(); mountCopy(t, "b") },
		"accept":     func(t *testing.T, _ func()) { mustSucceed(t, AcceptDiskCopies("a")) },
		"replace":    func(t *testing.T, _ func()) { mustSucceed(t, nodedir.WriteFile("b/"+nodedir.Replace, "")) },
	} {
		t.Run(name, func(t *testing.T) {
			newCrashedNode(t, dirs)
			mountCopy(t, "a")
			mount := unmount(t, "b")
			expectNoStartup(t, dirs, "mount "+absolute("b")+" too")
			remedy(t, mount)
			for _, want := range []bool{true, false} {
				var log journal
				config := disksConfig(t, dirs)
				config.Logger = log.logger()
				if stop(t, start(t, config)); strings.Contains(log.String(), "the node runs on a copy") != want {
					t.Errorf("want a warning: %t, got\n%s", want, log.String())
				}
			}
		})
	}
}

func TestCopyOfTheMetadataWithAnUnlistedOriginal(t *testing.T) {
	newCrashedNode(t, "log.dirs=a,b")
	mountCopy(t, "a")
	expectNoStartup(t, "log.dirs=a", errMayBeOlder.Error())
}

func TestCopyOfStoppedMetadataWhoseListWasNotWritten(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newCrashedNode(t, dirs)
	mountCopy(t, "a")
	label := probeAll([]string{"b"})[0].label
	label.run++
	mustSucceed(t, errors.Join(writeMedium("a", mediumStopped), nodedir.ReplaceFile("b", nodedir.Label, label.text())))
	expectNoStartup(t, dirs, errMayBeOlder.Error())
}

func TestDiskMediumFollowsALiveMigration(t *testing.T) {
	requireMedia(t)
	enterTempDir(t)
	s := start(t, disksConfig(t, "log.dirs=a metadata.log.dir=m"))
	for _, dir := range []string{"a", "m"} {
		mustSucceed(t, os.WriteFile(dir+"/"+nodedir.Medium, []byte(mediumHeader+"serving\ninode=0\n"), 0o600))
	}
	waitUntil(t, "the records are renewed", func() bool { return readMedium("a").original && readMedium("m").original })
	stop(t, s)
	lock, err := lockDirectory("m")
	mustSucceed(t, err)
	defer func() { mustSucceed(t, lock.Release()) }()
	mountCopy(t, "m")
	mustSucceed(t, os.WriteFile("m/"+nodedir.Medium, []byte(mediumHeader+"serving\ninode=0\n"), 0o600))
	if renewMedium("m", lock); readMedium("m").original {
		t.Error("a directory without the lock became the original")
	}
}

func TestCopyOfADiskThatMissedTheLastRun(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newCrashedNode(t, dirs)
	mount := unmount(t, "b")
	stop(t, start(t, disksConfig(t, dirs)))
	mount()
	mountCopy(t, "b")
	expectUnprovenCopy(t, dirs)
}

// The original has renewed a label after the copy was made, so the usual advance at startup does not outrun it.
func TestOriginalIsOlderOnceItsCopyWasAccepted(t *testing.T) {
	const dirs = "log.dirs=a,b"
	advanceLabel := func(t *testing.T, dir string) {
		label := probeAll([]string{dir})[0].label
		label.run++
		mustSucceed(t, nodedir.ReplaceFile(dir, nodedir.Label, label.text()))
	}
	acceptAndCrash := func(t *testing.T, dir string) {
		mustSucceed(t, AcceptDiskCopies(dir))
		startAndCrash(t, dirs, "a/"+nodedir.Properties, "a/"+nodedir.Label, "b/"+nodedir.Label)
	}
	t.Run("data", func(t *testing.T) {
		newCrashedNode(t, dirs)
		mountOriginal := mountCopy(t, "b")
		advanceLabel(t, "b.right")
		acceptAndCrash(t, "b")
		mountOriginal()
		if w := start(t, disksConfig(t, dirs)).healthFacts().Withheld; len(w) != 1 || !w[0].Restored || w[0].Unproven {
			t.Errorf("status has %+v", w)
		}
	})
	t.Run("metadata", func(t *testing.T) {
		newCrashedNode(t, dirs)
		mountOriginal := mountCopy(t, "a")
		advanceLabel(t, "b")
		id, err := readIdentity("a.right")
		mustSucceed(t, err)
		records := id.diskRecords("a")
		records[1].run++
		id.disks = formatDiskRecords(records)
		mustSucceed(t, id.write("a.right"))
		acceptAndCrash(t, "a")
		mountOriginal()
		expectNoStartup(t, dirs, "the other disks were used with newer metadata")
	})
}

func TestRebootWithADeadDiskWithholdsOnlyTheLogsOfACopy(t *testing.T) {
	sealOfAnotherBoot, err := os.ReadFile("testdata/disks/a/" + nodedir.Seal)
	mustSucceed(t, err)
	requireMedia(t)
	for copied, want := range map[bool]string{false: "1 offline", true: "offline offline"} {
		enterTempDir(t)
		config := disksConfig(t, "log.dirs=a,b")
		s := start(t, config)
		fillTopic(t, s, "t", 2, 1)
		stop(t, s)
		mustSucceed(t, os.WriteFile("a/"+nodedir.Seal, sealOfAnotherBoot, 0o600))
		if unmount(t, "b"); copied {
			mountCopy(t, "a")
		}
		for range 2 { // the first startup makes a copy the original
			s = start(t, config)
			expectEnds(t, s, "t", want)
			stop(t, s)
		}
	}
}

func TestMetadataMoveDoesNotMakeACopiedDiskAnOriginal(t *testing.T) {
	newCrashedNode(t, "log.dirs=a,b")
	mountCopy(t, "b")
	if inheritMedium("b", "a"); !readMedium("b").copied {
		t.Errorf("the target has %+v", readMedium("b"))
	}
}
