package server

import "testing"

func TestShutdownReturnsThePoolsMemory(t *testing.T) {
	enterTempDir(t)
	s := start(t, disksConfig(t, "log.dirs=a"))
	fillTopic(t, s, "t", 1, 1)
	stop(t, s)
	for _, pool := range s.pools.all() {
		if kept := pool.Trim(); kept > 0 {
			t.Errorf("the pool %s kept %d bytes", pool.Name(), kept)
		}
	}
}
