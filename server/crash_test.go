package server

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"ringlog/extension"
	"ringlog/server/internal/nodedir"
)

func TestCrashRecordsNoShutdownAndFreesItsMemory(t *testing.T) {
	t.Chdir(t.TempDir())
	s := start(t, disksConfig(t, "log.dirs=a,b"))
	runs := func() string { // a shutdown advances the run of each disk
		text, err := os.ReadFile(filepath.Join("a", nodedir.Properties))
		mustSucceed(t, err)
		return string(text)
	}
	store := func() error {
		_, err := s.Log().Append(t.Context(), "notes", 0, extension.Record{Value: make([]byte, 100_000)})
		return err
	}
	mustSucceed(t, store())
	var busy, ended sync.WaitGroup
	for range 16 {
		busy.Add(1)
		ended.Go(func() {
			err := store()
			for busy.Done(); err == nil; {
				err = store()
			}
		})
	}
	busy.Wait()
	before := runs()
	mustSucceed(t, s.Crash(t.Context()))
	ended.Wait()
	if after := runs(); after != before {
		t.Errorf("the properties changed from\n%q to\n%q", before, after)
	}
	for _, pool := range s.pools.all() {
		if pool.InUseBytes() != 0 {
			t.Errorf("pool %s has %d bytes in use", pool.Name(), pool.InUseBytes())
		}
	}
}
