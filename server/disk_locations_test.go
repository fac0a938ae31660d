package server

import (
	"maps"
	"os"
	"testing"

	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

func TestLocationsMatchTheFixture(t *testing.T) {
	text, err := os.ReadFile("testdata/disks/b/" + nodedir.Locations)
	mustSucceed(t, err)
	all, moved := locations{}, engine.LogID{0xab, 1}
	if all.merge(string(text)); len(all) != 2 || witnessedIndex(string(text)) != 41 || all.text()+witnessLine(41) != string(text) {
		t.Fatalf("written again:\n%s", all.text())
	}
	want := maps.Clone(all)
	want[moved] = location{disk: engine.DiskID{7}, sequence: 3}
	torn := location{sequence: 9}.line(moved)
	all.merge(torn[:len(torn)-2] + want[moved].line(moved) + location{sequence: 1}.line(moved))
	if !maps.Equal(all, want) {
		t.Errorf("after a torn, a newer and an older line: %v", all)
	}
	if all.merge(location{disk: engine.DiskID{8}, sequence: 3}.line(moved)); !all[moved].doubted {
		t.Error("two histories leave no doubt")
	}
}

func TestWhichLogsAreWithheld(t *testing.T) {
	a, b, gone := engine.DiskID{1}, engine.DiskID{2}, engine.DiskID{3}
	at := func(disk engine.DiskID) location { return location{disk: disk, sequence: 1} }
	doubted := location{disk: a, sequence: 1, doubted: true}
	for name, c := range map[string]struct {
		found             foundLog
		last              location
		missing, withhold bool
	}{
		"at its place":                    {foundLog{restored: true}, at(a), true, false},
		"never recorded":                  {foundLog{}, location{}, true, false},
		"never recorded, and restored":    {foundLog{restored: true}, location{}, true, true},
		"moved to a missing disk":         {foundLog{replicated: true, accepted: true}, at(b), true, true},
		"its move did not commit":         {foundLog{}, at(b), false, false},
		"moved to a disk given up":        {foundLog{}, at(gone), false, true},
		"the same, accepted":              {foundLog{accepted: true}, at(gone), false, false},
		"the same, replicated":            {foundLog{replicated: true}, at(gone), false, false},
		"without a witness":               {foundLog{unwitnessed: true}, at(a), true, true},
		"without a witness, replicated":   {foundLog{unwitnessed: true, replicated: true}, at(a), true, false},
		"doubted, and a disk is missing":  {foundLog{}, doubted, true, true},
		"doubted, and accepted":           {foundLog{unwitnessed: true, accepted: true}, doubted, true, false},
		"doubted, and no disk is missing": {foundLog{}, doubted, false, false},
	} {
		c.found.disk = a
		now, withhold := c.found.settle(c.last, []engine.DiskID{a, b}, c.missing)
		_, again := foundLog{disk: a}.settle(now, []engine.DiskID{a, b}, true)
		if withhold != c.withhold || again != c.withhold {
			t.Errorf("%s: withheld %t, and %t at the next startup without a disk", name, withhold, again)
		}
	}
}

func TestUnlistedCopyDoesNotBecomeCurrent(t *testing.T) {
	a, b := engine.DiskID{1}, engine.DiskID{2}
	for last, want := range map[location]location{{}: {}, {b, 1, false}: {b, 1, false}, {a, 1, true}: {a, 1, false}} {
		if now, withhold := (foundLog{disk: a, unlisted: true}).settle(last, []engine.DiskID{a, b}, false); now != want || withhold {
			t.Errorf("%v became %v, withheld %t", last, now, withhold)
		}
	}
}

func TestDoubtYieldsToARecordedMove(t *testing.T) {
	a, b := engine.DiskID{1}, engine.DiskID{2}
	doubt, _ := foundLog{disk: a, unwitnessed: true}.settle(location{}, []engine.DiskID{a, b}, true)
	all, moved := locations{}, location{b, 1, false}
	all.merge(doubt.line(engine.LogID{}))
	if _, withhold := (foundLog{disk: a}).settle(all[engine.LogID{}], []engine.DiskID{a, b}, true); !withhold {
		t.Error("the doubt did not outlast a restart")
	}
	if all.merge(moved.line(engine.LogID{})); all[engine.LogID{}] != moved {
		t.Errorf("the doubt hides a move: %v", all)
	}
}

func TestDoubtWithoutALocationMatchesTheFixture(t *testing.T) {
	content, err := os.ReadFile("testdata/disks/doubt.locations")
	mustSucceed(t, err)
	doubt, _ := foundLog{disk: engine.DiskID{1, 15: 0xb}, unwitnessed: true}.settle(location{}, nil, true)
	read, want := locations{}, locations{{0xab, 1}: doubt}
	if read.merge(string(content)); !maps.Equal(read, want) || want.text() != string(content) {
		t.Errorf("read %v, written:\n%s", read, want.text())
	}
}

func TestUnverifiedDiskMatchesTheFixture(t *testing.T) {
	content, err := os.ReadFile("testdata/disks/unverified.locations")
	mustSucceed(t, err)
	text, all := string(content), locations{}
	b, c := diskRecord{id: engine.DiskID{1, 15: 0xb}, path: "b"}, diskRecord{id: engine.DiskID{1, 15: 0xc}, path: "c"}
	if all.merge(text); all.text()+witnessLine(witnessedIndex(text))+unverifiedLine(c.id) != text {
		t.Errorf("written again:\n%s", all.text())
	}
	got, added := unverifiedDisks([]plannedDisk{{diskRecord: b}, {diskRecord: c}}, []string{"b", "c"}, []string{text, text}, false)
	if len(got) != 1 || got[0].id != c.id || added {
		t.Errorf("unverified %+v, added %t", got, added)
	}
}
