package server

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/internal/adminwire"
	"ringlog/server/internal/nodedir"
)

func TestExpiryRecordFormatAndFallback(t *testing.T) {
	fixture, err := os.ReadFile("testdata/ringlog.expiry")
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{config: &resolved{Config: Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}}}
	write := func(name, text string) string {
		path := filepath.Join(s.config.DataDir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	if record := s.readExpiryRecord(); record.Millis != 0 {
		t.Errorf("a new directory has %+v", record)
	}
	stopped := time.Unix(1_600_000_000, 0)
	if err := os.Chtimes(write(nodedir.LockName, ""), stopped, stopped); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", `{"version":3,"millis":5}`, string(fixture[:20])} {
		if write(nodedir.Expiry, text); s.readExpiryRecord().Millis != stopped.UnixMilli() {
			t.Errorf("%q: the time is not that of the lock file", text)
		}
	}
	withSettings, err := os.ReadFile("testdata/ringlog.expiry.v2")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{string(fixture), string(withSettings)} {
		write(nodedir.Expiry, text)
		if encoded, _ := json.Marshal(newExpiryFile(s.readExpiryRecord())); string(encoded)+"\n" != text {
			t.Errorf("the fixture is stored again as %s", encoded)
		}
	}
}

func TestOnlyANearlyFullDiskEndsTheWaitAfterAGap(t *testing.T) {
	for name, c := range map[string]struct {
		state                adminwire.DiskState
		bytes, free, reserve int64
		want                 bool
	}{
		"2% above the reserve":    {adminwire.DiskOnline, 1000, 25, 5, false},
		"less":                    {adminwire.DiskOnline, 1000, 24, 5, true},
		"twice a large reserve":   {adminwire.DiskOnline, 1000, 200, 100, false},
		"less than twice":         {adminwire.DiskOnline, 1000, 199, 100, true},
		"full":                    {adminwire.DiskFull, 1000, 500, 5, true},
		"offline":                 {adminwire.DiskOffline, 1000, 0, 5, false},
		"the size is not sampled": {adminwire.DiskOnline, 0, 0, 5, false},
	} {
		if got := nearlyFull(clusterview.Disk{Disk: adminwire.Disk{State: c.state}, Bytes: c.bytes, FreeBytes: c.free, KeptFreeBytes: c.reserve}); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
