package meta

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// released lists what each released level contains. These lists never change: a binary of that level knows no more.
// Add a level here when it is released.
var released = map[FeatureLevel]struct{ features, commands, sections string }{
	1: {"[base]", "[1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 25 32 40]", "[1 2 5 8]"},
	2: {"[compared-elections recovery store-claims roles queues mirrors disks staging large-batches dynamic-settings forwarding]",
		"[41 42 43 50 52 53 54 55 56 59 60 62 63]", "[10 11 12 14 15 17 23]"},
	3: {"[redrive-marks revisions adoption salvage reviewed-replicas replica-growth witnessed-moves recorded-deletions lost-logs step-down " +
		"range-repair disk-recovery metadata-moves early-fencing epoch-checkpoints parallel-replication queue-topics controller-settings " +
		"queue-starts copy-sources streams-groups client-metrics delegation-tokens kerberos-replays lost-markers kept-security]",
		"[102 108 111 114 115 116 117 118 120 125 126 130 141 142 143 171 183 184 192 195 196 197 199 200 201 202]", "[24 26 30 32 33 41 42 44 45 46 61 73 74 81 82 87 91]"},
	4: {"[hold-retention]", "[]", "[]"},
	5: {"[key-stores ignored-settings]", "[]", "[]"},
	6: {"[queue-defaults dead-jobs kept-retention default-security mirror-resets frontend-calls disk-latency]", "[]", "[]"},
}

func TestNothingIsAddedToAReleasedLevel(t *testing.T) {
	for level, want := range released {
		features := slices.DeleteFunc(Features(), func(f Feature) bool { return f.Level() != level })
		commands := slices.DeleteFunc(slices.Sorted(maps.Keys(commandTypes)), func(kind commandKind) bool { return commandTypes[kind].feature.Level() != level })
		var tags []uint64
		for _, s := range sections {
			if s.feature.Level() == level {
				tags = append(tags, s.tag)
			}
		}
		if got, want := fmt.Sprint(features, commands, tags), want.features+" "+want.commands+" "+want.sections; got != want {
			t.Errorf("level %d is released; name a feature of a higher level instead\nhas  %s\nwant %s", level, got, want)
		}
	}
}

func TestEveryCommandNamesItsFeature(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	declared := []string{"RecordGaps with transactions", "AlterAccess for existing users"} // the commands with a second kind
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			if method, ok := declaration.(*ast.FuncDecl); ok && method.Recv != nil && method.Name.Name == "kind" {
				declared = append(declared, fmt.Sprint(method.Recv.List[0].Type))
			}
		}
	}
	if len(declared) != len(commandTypes) {
		t.Errorf("commandTypes has %d rows for the %d commands %v", len(commandTypes), len(declared), declared)
	}
	for kind, row := range commandTypes {
		if level := row.feature.Level(); level > LevelInitial && row.version != level.frameVersion() {
			t.Errorf("command %d of level %d has format %d, want %d", kind, level, row.version, level.frameVersion())
		}
	}
}

func TestFeatureTableIsComplete(t *testing.T) {
	names, previous := map[string]bool{}, LevelInitial
	for _, f := range Features() {
		if !regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`).MatchString(f.String()) || names[f.String()] || f.Description() == "" || f.Level() < previous || f.Level() > LevelMax {
			t.Errorf("feature %d needs a name of its own, a description and a level from %d to %d: %+v", f, previous, LevelMax, featureTable[f])
		}
		names[f.String()], previous = true, f.Level()
	}
	if LevelMax.frameVersion() != frameVersion {
		t.Errorf("level %d writes format %d, and formats up to %d are read", LevelMax, LevelMax.frameVersion(), frameVersion)
	}
}

func TestAllowedIsNotFinalized(t *testing.T) {
	standalone := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, StartBroker{ID: 1})
	cluster := applyAll(t, standalone, JoinCluster{ID: 1, PeerAddress: "a:1"})
	const needs = "meta: the cluster upgrade is not finalized: feature %s needs feature level 2 and "
	for name, c := range map[string]struct {
		image     *Image
		feature   Feature
		finalized bool
		rejection string
	}{
		"base":                 {cluster, FeatureBase, true, ""},
		"standalone on demand": {standalone, FeatureQueues, false, ""},
		"standalone otherwise": {standalone, FeatureStaging, false, needs + "this broker is at 1; run ringlog cluster upgrade finalize"},
		"cluster":              {cluster, FeatureQueues, false, needs + "the cluster is at 1; upgrade every node, then run ringlog cluster upgrade finalize"},
		"at its level":         {applyAll(t, cluster, RaiseLevel{Level: 2}), FeatureQueues, true, ""},
		"above its level":      {applyAll(t, cluster, RaiseLevel{Level: 3}), FeatureQueues, true, ""},
	} {
		err := c.image.RequireFeature(c.feature)
		if c.image.Finalized(c.feature) != c.finalized || c.image.Allows(c.feature) != (c.rejection == "") || (err == nil) != (c.rejection == "") ||
			err != nil && (!errors.Is(err, ErrNotFinalized) || err.Error() != fmt.Sprintf(c.rejection, c.feature)) {
			t.Errorf("%s: finalized %t, allowed %t, %v", name, c.image.Finalized(c.feature), c.image.Allows(c.feature), err)
		}
	}
}

// A release reports a frame above its highest format as newer, and a level that it does not know as corruption.
func TestEachLevelHasItsOwnFormat(t *testing.T) {
	for level, format := range map[FeatureLevel]byte{2: 7, 3: 8, 4: 9, 5: 10, 6: 11, 7: 12} {
		command := RaiseLevel{Level: level}
		entry, snapshot := AppendCommand(nil, command), AppendImage(nil, applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, command))
		if entry[2] != format || snapshot[2] != format {
			t.Errorf("level %d: the command has format %d and the snapshot %d, want %d", level, entry[2], snapshot[2], format)
		}
		entry[2], snapshot[2] = format-1, format-1
		_, entryErr := DecodeCommand(reseal(entry))
		if _, err := DecodeImage(reseal(snapshot)); !errors.Is(err, ErrCorrupt) || !errors.Is(entryErr, ErrCorrupt) {
			t.Errorf("level %d in format %d: %v, %v", level, format-1, entryErr, err)
		}
	}
}

func TestLevel3Fixture(t *testing.T) { testLevelFixture(t, 3, "testdata/level-8.hex") }
func TestLevel4Fixture(t *testing.T) { testLevelFixture(t, 4, "testdata/level-9.hex") }
func TestLevel5Fixture(t *testing.T) { testLevelFixture(t, 5, "testdata/level-10.hex") }
func TestLevel6Fixture(t *testing.T) { testLevelFixture(t, 6, "testdata/level-11.hex") }
func TestLevel7Fixture(t *testing.T) { testLevelFixture(t, 7, "testdata/level-12.hex") }

func testLevelFixture(t *testing.T, level FeatureLevel, fixture string) {
	command := RaiseLevel{Level: level, Generation: [16]byte{7}}
	snapshot, frame := AppendImage(nil, applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, command)), AppendCommand(nil, command)
	got := fmt.Sprintf("%x\n%x\n", snapshot, frame)
	if want, err := os.ReadFile(fixture); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || decoded != command {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	if decoded, err := DecodeImage(snapshot); err != nil || decoded.Level() != level || decoded.Generation() != command.Generation {
		t.Errorf("the snapshot is read differently: %v", err)
	}
}
