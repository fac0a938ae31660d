package server

import (
	"errors"
	"os"
	"testing"
)

func TestOlderCopyOfADiskStaysReplaceable(t *testing.T) {
	for name, hasLog := range map[string]bool{"the copy has the log": true, "the copy lacks the log": false} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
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
				fillTopic(t, s, topic, 2, 1)
				stop(t, s)
			}
			mustSucceed(t, errors.Join(os.RemoveAll("b"), os.Rename("right", "b")))
			if s = start(t, config); !s.lock.interrupted {
				t.Error("the shutdown counts as clean, although the right disk lacks what was replicated to the copy")
			}
			for _, topic := range []string{"t", "first", "second"} {
				expectEnds(t, s, topic, "1 1")
			}
		})
	}
}

const needsDiskReturn = "disks do not return without a restart on this platform; the test runs on Linux"

func TestLateDiskReleasesNoLogOfAnOlderCopy(t *testing.T) {
	if !canDropCache {
		t.Skip(needsDiskReturn)
	}
	t.Chdir(t.TempDir())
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
	waitUntil(t, "the disk returns", func() bool { return len(s.offlineDisks()) == 0 })
	if w := s.healthFacts().Withheld; len(w) != 1 || !w[0].Restored {
		t.Errorf("status has %+v", w)
	}
}

func TestDiskIsNotTakenForAnOlderCopy(t *testing.T) {
	const dirs = "log.dirs=a,b"
	run := func(t *testing.T) { _ = start(t, disksConfig(t, dirs)).Shutdown(t.Context()) } // it may report an offline disk
	runUnwritable := func(t *testing.T) {
		mustSucceed(t, os.MkdirAll("b/"+labelName+".new/obstacle", 0o700))
		run(t)
		run(t)
		mustSucceed(t, os.RemoveAll("b/"+labelName+".new"))
	}
	runUnrecorded := func(t *testing.T) {
		label := probeAll([]string{"b"})[0].label
		label.run++
		mustSucceed(t, replaceFile("b", labelName, label.text()))
	}
	for name, history := range map[string]func(*testing.T){
		"unwritable":            runUnwritable,
		"crash after its label": runUnrecorded,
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
