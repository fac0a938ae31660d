package server

import "testing"

func TestDivisionOfDescriptors(t *testing.T) {
	for name, c := range map[string]struct {
		limit, connectionsMax, logs, open, members int
		segments, clients                          int
	}{
		"few logs":                   {1024, 10_000, 4, 4, 1, 72, 696},
		"more logs than descriptors": {1024, 10_000, 5000, 64, 1, 256, 512},
		"logs above their guarantee": {1024, 10_000, 5000, 400, 1, 256, 368},
		"max.connections fits":       {1024, 700, 5000, 64, 1, 68, 700},
		"large cluster":              {1024, 10_000, 4, 4, 25, 72, 576},
		"macOS":                      {10_240, 10_000, 100, 100, 1, 264, 9720},
		"container":                  {1 << 30, 10_000, 50_000, 4096, 1, 100_064, 1<<30 - 100_320},
		"hardly any":                 {128, 10_000, 4, 4, 1, 64, 16},
	} {
		d := descriptorUse{limit: c.limit, reserved: descriptorsReserved, connectionsMax: c.connectionsMax, shards: 1, logs: c.logs, members: c.members, segmentFiles: c.open}.divide()
		if d.segments != c.segments || d.clients != c.clients {
			t.Errorf("%s: %+v, want %d for segments and %d for clients", name, d, c.segments, c.clients)
		}
	}
}

func TestDivisionOfDescriptorsFollowsTheRunningBroker(t *testing.T) {
	s := start(t, testConfig(t, t.TempDir()))
	mustSucceed(t, s.broker.AdoptLogs(t.Context(), "orders", 3, nil, nil))
	s.descriptors.connectionsMax.Store(77)
	if u := s.descriptorUse(1024); u.logs < 3 || u.connectionsMax != 77 {
		t.Errorf("%+v", u)
	}
}

func TestReplicationLinksAreReserved(t *testing.T) {
	for _, c := range []struct{ shards, links, want int }{{1, 4, 0}, {8, 0, 28}, {1, 128, 124}} {
		u := descriptorUse{limit: 4096, reserved: descriptorsReserved, members: 3, shards: c.shards, links: c.links}
		if got := u.limit - u.reserved - u.divide().shared; got != c.want {
			t.Errorf("%+v: %d are reserved", c, got)
		}
	}
}

func TestWriteBackDescriptorsAreReservedForEachDisk(t *testing.T) {
	config := *start(t, testConfig(t, t.TempDir())).config
	config.Shards = 8 // so that the minimum does not apply
	one := config.reservedDescriptors()
	config.LogDirs = []string{"first", "second"}
	if two := config.reservedDescriptors(); two-one != 32 {
		t.Errorf("%d descriptors for one disk, %d for two", one, two)
	}
}
