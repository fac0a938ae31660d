package server

import (
	"errors"
	"os"
	"testing"

	"ringlog/internal/base/fsinfo"
)

const needsMedia = "this file system does not tell a file from its copy; the test runs on Linux with TMPDIR on ext4, XFS or tmpfs"

func requireMedia(t *testing.T) {
	if fsinfo.MediumOf(t.TempDir()) == "" {
		t.Skip(needsMedia)
	}
}

// newCrashedNode leaves the files as a broker has them while it runs.
func newCrashedNode(t *testing.T, settings string) movingNode {
	requireMedia(t)
	n := newMovingNode(t, settings)
	s := start(t, disksConfig(t, settings))
	for _, dir := range s.witnesses() {
		for _, name := range []string{mediumName, lockName} {
			text, err := os.ReadFile(dir + "/" + name)
			mustSucceed(t, err)
			defer func() { mustSucceed(t, os.WriteFile(dir+"/"+name, text, 0o600)) }()
		}
	}
	stop(t, s)
	return n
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
		"unwritable record": func(n movingNode) {
			mustSucceed(n.T, errors.Join(os.Remove("b/"+mediumName), os.Mkdir("b/"+mediumName, 0o700)))
		},
		"after a rollback": func(n movingNode) {
			for _, p := range probeAll([]string{"a", "b"}) {
				p.label.variables = variablesUnknown
				mustSucceed(n.T, replaceFile(p.path, labelName, p.label.text()))
			}
			mountCopy(n.T, "b")
			defer blockList(n.T)()
			expectNoStartup(n.T, dirs, propertiesName)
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
	waitUntil(t, "the copy is rejected", func() bool { return isOlderCopy(s.offlineReason(1)) })
	mustSucceed(t, os.Rename("b", "copy"))
	mountRight()
	waitUntil(t, "the disk returns", func() bool { return len(s.offlineDisks()) == 0 })
}

func TestDiskMediumFormat(t *testing.T) {
	requireMedia(t)
	fixture, err := readProperties("testdata/disks/" + mediumName + "-1")
	mustSucceed(t, err)
	dir := t.TempDir()
	for text, want := range map[string]foundMedium{
		fixture:                  {state: mediumServing, copied: true},
		fixture[:len(fixture)-1]: {},
		"ringlog medium 2\n" + fixture[len(mediumHeader):]: {},
	} {
		mustSucceed(t, writeFile(dir+"/"+mediumName, text))
		if got := readMedium(dir); got != want {
			t.Errorf("%q: got %+v", text, got)
		}
		if mustSucceed(t, writeMedium(dir, mediumServing)); !readMedium(dir).original {
			t.Errorf("%q was not replaced", text)
		}
	}
}
