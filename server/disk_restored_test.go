package server

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/server/internal/nodedir"
)

func TestOlderCopyOfADiskStaysReplaceable(t *testing.T) {
	for name, hasLog := range map[string]bool{"the copy has the log": true, "the copy lacks the log": false} {
		t.Run(name, func(t *testing.T) {
			enterTempDir(t)
			config := disksConfig(t, "log.dirs=a,b")
			s := start(t, config)
			if hasLog {
				fillTopic(t, s, "t", 2, 1)
			}
			stop(t, s)
			restore := backUp(t, "b")
			if s = start(t, config); !hasLog {
				fillTopic(t, s, "t", 2, 1)
			}
			stop(t, s)
			mustSucceed(t, os.Rename("b", "right"))
			restore()
			for _, topic := range []string{"first", "second"} {
				s = start(t, config)
				expectEnds(t, s, "t", "1 offline")
				if w := s.healthFacts().Withheld; len(w) != 1 || !w[0].Restored || w[0].Logs != 1 {
					t.Errorf("status has %+v", w)
				}
				if lost := s.broker.Repair().Lost.List(); len(lost) > 0 {
					t.Errorf("accept-loss would replace %+v", lost)
				}
				fillTopic(t, s, topic, 2, 1)
				stop(t, s)
			}
			mustSucceed(t, errors.Join(os.RemoveAll("b"), os.Rename("right", "b")))
			if s = start(t, config); !s.found.interrupted {
				t.Error("the shutdown counts as clean, although the right disk was not part of it")
			}
			for _, topic := range []string{"t", "first", "second"} {
				expectEnds(t, s, topic, "1 1")
			}
		})
	}
}

// mountOlderCopy runs a node, replaces dir by a copy from before that, and returns a function that mounts the right disk.
func mountOlderCopy(t *testing.T, dir, settings string) (mountRight func()) {
	restore := backUp(t, dir)
	stop(t, start(t, disksConfig(t, settings)))
	mustSucceed(t, os.Rename(dir, "right"))
	restore()
	return func() { mustSucceed(t, errors.Join(os.RemoveAll(dir), os.Rename("right", dir))) }
}

func expectNoStartup(t *testing.T, settings, want string) {
	t.Helper()
	s, err := Start(t.Context(), disksConfig(t, settings))
	if err == nil {
		stop(t, s)
	}
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("%s: got %v, want %q", settings, err, want)
	}
}

func TestOlderCopyOfTheMetadataDiskIsRejected(t *testing.T) {
	const two, separate = "log.dirs=a,b", "log.dirs=a,b metadata.log.dir=m"
	for name, c := range map[string]struct{ first, dirs, metadata, acceptOn string }{
		"with logs":                    {two, two, "a", "a"},
		"separate":                     {separate, separate, "m", "a"},
		"from before a disk was added": {"log.dirs=a", two, "a", "b"},
	} {
		for remedy, accept := range map[string]bool{"mount": false, "accept": true} {
			t.Run(name+"/"+remedy, func(t *testing.T) {
				n := newMovingNode(t, c.first)
				mountRight := mountOlderCopy(t, c.metadata, c.dirs)
				for _, settings := range []string{c.dirs, separate, c.dirs} {
					expectNoStartup(t, settings, "ringlog disk accept "+absolute(c.acceptOn))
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

func advanceAsOlderRelease(t *testing.T, dirs ...string) {
	for _, p := range probeAll(dirs) {
		p.label.run, p.label.variables = p.label.run+provingLead, variablesUnknown
		mustSucceed(t, nodedir.ReplaceFile(p.path, nodedir.Label, p.label.text()))
	}
}

func TestLabelOfAnOlderReleaseExposesOlderMetadata(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newMovingNode(t, dirs)
	advanceAsOlderRelease(t, "b")
	expectNoStartup(t, dirs, "ringlog disk accept "+absolute("a"))
	expectNoStartup(t, dirs, "If nothing was restored")
}

func TestAcceptingOlderMetadataAcceptsNoOlderDisk(t *testing.T) {
	const dirs = "log.dirs=a,b metadata.log.dir=m"
	newMovingNode(t, dirs)
	restore := backUp(t, "a")
	stop(t, start(t, disksConfig(t, dirs)))
	mountOlderCopy(t, "m", dirs)
	restore()
	expectNoStartup(t, dirs, "ringlog disk accept "+absolute("b"))
	mustSucceed(t, AcceptDiskCopies("b"))
	if w := start(t, disksConfig(t, dirs)).healthFacts().Withheld; len(w) != 1 || w[0].Path != absolute("a") {
		t.Errorf("status has %+v", w)
	}
}

func TestUnlistedDiskExposesOlderMetadata(t *testing.T) {
	const dirs = "log.dirs=a,b"
	n := newMovingNode(t, dirs)
	mountOlderCopy(t, "a", dirs)
	expectNoStartup(t, "log.dirs=a", "ringlog disk accept "+absolute("a"))
	mustSucceed(t, AcceptDiskCopies("a"))
	for range 2 {
		_ = start(t, disksConfig(t, "log.dirs=a")).Shutdown(t.Context()) // it may report the offline disk
	}
	n.expectIn("a", dirs)
}

func TestOlderCopyGetsNoMetadataAndNoLabel(t *testing.T) {
	const dirs = "log.dirs=a,b"
	n := newMovingNode(t, dirs)
	mountRight := mountOlderCopy(t, "b", dirs)
	s := start(t, disksConfig(t, dirs+" metadata.log.dir=b"))
	overdueKeeper(s, 1).renewLabel()
	stop(t, s)
	mountRight()
	n.expectIn("a", dirs)
}

func TestOlderCopyGetsNoNewLog(t *testing.T) {
	for dirs, want := range map[string]string{"log.dirs=a metadata.log.dir=m": "offline", "log.dirs=a,b metadata.log.dir=m": "0"} {
		newMovingNode(t, dirs)
		mountRight := mountOlderCopy(t, "a", dirs)
		s := start(t, disksConfig(t, dirs))
		for i := range s.engine.Disks() {
			s.engine.Cordon(i, true)
		}
		_, err := kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 1, 1, nil, "new")
		t.Logf("%s: creating a topic: %v", dirs, err)
		expectEnds(t, s, "new", want)
		stop(t, s)
		mountRight()
		s = start(t, disksConfig(t, dirs))
		expectEnds(t, s, "new", "0")
		stop(t, s)
	}
}

const needsDiskReturn = "disks do not return without a restart on this platform; the test runs on Linux"

func TestLateDiskReleasesNoLogOfAnOlderCopy(t *testing.T) {
	if !canDropCache {
		t.Skip(needsDiskReturn)
	}
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b,c")
	s := start(t, config)
	fillTopic(t, s, "t", 3, 1)
	stop(t, s)
	restore := backUp(t, "b")
	stop(t, start(t, config))
	restore()
	mount := unmount(t, "c")
	s = start(t, config)
	mount()
	waitUntil(t, "the disk returns", func() bool { return len(s.disks.offlineDisks()) == 0 })
	if w := s.healthFacts().Withheld; len(w) != 1 || !w[0].Restored {
		t.Errorf("status has %+v", w)
	}
}

func TestDiskIsNotTakenForAnOlderCopy(t *testing.T) {
	const dirs = "log.dirs=a,b"
	run := func(t *testing.T) { _ = start(t, disksConfig(t, dirs)).Shutdown(t.Context()) } // it may report an offline disk
	runUnwritable := func(t *testing.T) {
		mustSucceed(t, os.MkdirAll("b/"+nodedir.Label+".new/obstacle", 0o700))
		run(t)
		run(t)
		mustSucceed(t, os.RemoveAll("b/"+nodedir.Label+".new"))
	}
	runUnrecorded := func(t *testing.T) {
		label := probeAll([]string{"b"})[0].label
		label.run++
		mustSucceed(t, nodedir.ReplaceFile("b", nodedir.Label, label.text()))
	}
	failBeforeList := func(t *testing.T) {
		defer blockList(t)()
		for range 3 {
			expectNoStartup(t, dirs, nodedir.Properties)
		}
	}
	for name, history := range map[string]func(*testing.T){
		"unwritable":              runUnwritable,
		"crash after its label":   runUnrecorded,
		"crashes before the list": failBeforeList,
		"crashes of an older release": func(t *testing.T) {
			advanceAsOlderRelease(t, "a", "b")
			failBeforeList(t)
		},
		"full disk of an older release": func(t *testing.T) {
			advanceAsOlderRelease(t, "b")
			mustSucceed(t, os.WriteFile("a/"+nodedir.Properties+".new", nil, 0o600))
		},
		"unwritable list": func(t *testing.T) {
			s := start(t, disksConfig(t, dirs))
			defer blockList(t)()
			for range 3 {
				overdueKeeper(s, 1).renewLabel()
			}
			stop(t, s)
		},
		"missing": func(t *testing.T) {
			defer unmount(t, "b")()
			run(t)
			run(t)
		},
		"a repair drops an unsynced label": func(t *testing.T) {
			defer backUp(t, "b")()
			runUnrecorded(t)
			runUnwritable(t)
		},
		"all disks restored": func(t *testing.T) {
			defer backUp(t, "a")()
			defer backUp(t, "b")()
			run(t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newMovingNode(t, dirs)
			history(t)
			n.expectIn("a", dirs)
		})
	}
}
