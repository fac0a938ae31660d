package server

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

func TestFlappingDiskIsReopenedLessAndLessOften(t *testing.T) {
	var b reopenBackoff
	var now time.Duration
	wait := func() (seconds int) {
		for ; !b.due(now); now += time.Second {
			seconds++
		}
		return seconds
	}
	var pauses []int
	for range 7 {
		b.failed(now)
		pauses = append(pauses, wait())
		b.recovered(now)
		now += time.Minute
	}
	b.failed(now)
	b.unmounted(now)
	pauses = append(pauses, wait())
	b.recovered(now)
	now += reopenStableAfter
	b.failed(now)
	if pauses = append(pauses, wait()); !slices.Equal(pauses, []int{2, 6, 18, 54, 162, 300, 300, 20, 2}) {
		t.Errorf("pauses of %v s", pauses)
	}
}

func TestReturnedDiskIsRecognized(t *testing.T) {
	const same, wait, restart = "same", "wait", "restart"
	owner, move := [16]byte{7}, moveID{1, 1}
	for name, c := range map[string]struct {
		change func(*probe)
		want   string
	}{
		"unchanged":             {func(*probe) {}, same},
		"unrecorded new label":  {func(p *probe) { p.label.run = 6 }, same},
		"mount point":           {func(p *probe) { *p = probe{} }, wait},
		"other data":            {func(p *probe) { p.label = nil }, wait},
		"another disk":          {func(p *probe) { p.label.id[0]++ }, wait},
		"another node's":        {func(p *probe) { p.label.owner[0]++ }, wait},
		"a metadata directory":  {func(p *probe) { p.identity = true }, wait},
		"without its logs":      {func(p *probe) { p.logsDir = false }, wait},
		"replacement":           {func(p *probe) { *p = probe{replace: true} }, restart},
		"restored":              {func(p *probe) { p.label.run = 4 }, restart},
		"ahead":                 {func(p *probe) { p.label.run = 7 }, restart},
		"of replaced metadata":  {func(p *probe) { p.label.replacement = "x" }, restart},
		"of moved metadata":     {func(p *probe) { p.label.move.count++ }, restart},
		"with an operator mark": {func(p *probe) { p.accepted = true }, restart},
		"of another move":       {func(p *probe) { p.label.move.nonce++ }, restart},
		"missed a move":         {func(p *probe) { p.label.move = moveID{} }, same},
		"ahead without a move":  {func(p *probe) { p.label.move, p.label.run = moveID{}, 6 }, restart},
	} {
		d := plannedDisk{diskRecord: diskRecord{id: engine.DiskID{1}, run: 5}}
		p := probe{other: nodedir.Label, logsDir: true, label: &diskLabel{id: d.id, owner: owner, run: 5, move: move}}
		c.change(&p)
		got, err := same, d.recognize(p, diskLabel{owner: owner, run: 6, move: move})
		if errors.Is(err, errNeedsRestart) {
			got = restart
		} else if err != nil {
			got = wait
		}
		if got != c.want {
			t.Errorf("%s: %s (%v), want %s", name, got, err, c.want)
		}
	}
}

func TestMoveStoreFixture(t *testing.T) {
	dir := t.TempDir()
	store, path := moveStore{sharedLock(t, dir)}, filepath.Join(dir, nodedir.Moves)
	moved, drained := broker.RequestedMove{Log: engine.LogID{1}, Target: engine.DiskID{2}}, broker.RequestedMove{Log: engine.LogID{3}, Target: engine.DiskID{4}, Drain: true}
	for _, m := range []broker.RequestedMove{{Log: moved.Log, Target: engine.DiskID{9}}, moved, drained, {Log: engine.LogID{5}, Target: engine.DiskID{2}}, {Log: engine.LogID{5}}} {
		if err := store.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	written, _ := os.ReadFile(path)
	fixture, err := os.ReadFile("testdata/ringlog.moves-1")
	if err != nil || string(written) != string(fixture) {
		t.Fatalf("the stored format changed (%v):\n%s", err, written)
	}
	torn := moveLine(broker.RequestedMove{Log: moved.Log})
	if err := os.WriteFile(path, append(fixture, torn[:len(torn)-2]...), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Load(); err != nil || !slices.Equal(got, []broker.RequestedMove{moved, drained}) {
		t.Errorf("loaded %v: %v", got, err)
	}
	if err := os.WriteFile(path, []byte("ringlog moves 2"+moveLine(moved)), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Load(); err == nil || got != nil {
		t.Errorf("loaded %v from a newer format", got)
	}
}

func TestLateDiskIsNotSettledBesideAnUnverifiedOne(t *testing.T) {
	s := unstartedServer(t, t.TempDir())
	s.disks.usePlan(diskPlan{disks: []plannedDisk{{diskRecord: diskRecord{path: t.TempDir()}}}})
	s.disks.locations.unread, s.disks.locations.unverified = map[int]bool{0: true}, []plannedDisk{{}}
	if err := s.disks.settleReturnedDisk(0); !errors.Is(err, errNeedsRestart) {
		t.Errorf("the disk is settled: %v", err)
	}
}
