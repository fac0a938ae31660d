package server

import (
	"errors"
	"strings"
	"testing"

	"ringlog/engine"
)

func TestTwoCopiesOfTheMetadataDiskNameTheOlderOne(t *testing.T) {
	id := identity{directoryID: [16]byte{1}, formatted: true}
	disk := func(path string, run uint64) probe {
		return probe{path: path, real: path, identity: true, logsDir: true, label: &diskLabel{id: engine.DiskID{1}, owner: id.directoryID, run: run}}
	}
	for run, want := range map[uint64]string{1: replaceInPlace("/b"), 2: "list only one of them in log.dirs", 3: replaceInPlace("/a")} {
		_, err := planDisks(id, "/a", []probe{disk("/a", 2), disk("/b", run)}, probeAll)
		if !errors.Is(err, ErrWrongNode) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("run %d: %v, want %q", run, err, want)
		}
	}
}
