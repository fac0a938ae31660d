package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestADirectoryBelongsToOneBroker(t *testing.T) {
	dir := t.TempDir()
	s := start(t, testConfig(t, dir))
	stop(t, s)
	other := testConfig(t, dir)
	other.Broker = map[string]string{"node.id": "2"}
	if _, err := Start(t.Context(), other); !errors.Is(err, ErrWrongNode) || !strings.Contains(err.Error(), "node.id=1") {
		t.Errorf("broker 2 on the directory of broker 1: %v", err)
	}
}

// Scenario 30: what looks absent is never taken for empty.
func TestMissingMetadataIsALossAndNoNewCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	stop(t, start(t, testConfig(t, dir)))
	properties, database := filepath.Join(dir, nodedir.Properties), filepath.Join(dir, "metadata.db")

	saved, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(database); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), testConfig(t, dir)); !errors.Is(err, raftctl.ErrMissing) {
		t.Errorf("without metadata.db: %v", err)
	}
	write(t, database, "")
	if _, err := Start(t.Context(), testConfig(t, dir)); !errors.Is(err, raftctl.ErrCorrupt) {
		t.Errorf("with an empty metadata.db: %v", err)
	}
	write(t, database, string(saved))
	text, err := os.ReadFile(properties)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(properties); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), testConfig(t, dir)); !errors.Is(err, errNotOurs) {
		t.Errorf("without ringlog.properties: %v", err)
	}
	write(t, properties, strings.Replace(string(text), "cluster.id=", "cluster.id=x", 1))
	if _, err := Start(t.Context(), testConfig(t, dir)); !errors.Is(err, raftctl.ErrWrongCluster) {
		t.Errorf("with the properties of another cluster: %v", err)
	}
	write(t, properties, string(text))
	start(t, testConfig(t, dir))
}

// A new directory may be abandoned between any two of the steps that format it.
func TestFormattingGoesOnWhereItWasInterrupted(t *testing.T) {
	t.Parallel()
	ready := t.TempDir()
	stop(t, start(t, testConfig(t, ready)))
	text, err := os.ReadFile(filepath.Join(ready, nodedir.Properties))
	if err != nil {
		t.Fatal(err)
	}
	formatting := strings.Replace(string(text), "state=formatted", "state=formatting", 1)
	database, err := os.ReadFile(filepath.Join(ready, "metadata.db"))
	if err != nil {
		t.Fatal(err)
	}
	for name, files := range map[string]map[string]string{
		"nothing but the lock":        {nodedir.LockName: "123\n"},
		"properties not renamed":      {nodedir.LockName: "123\n", nodedir.Properties + ".new": "format.ver"},
		"no metadata log yet":         {nodedir.Properties: formatting},
		"metadata log not renamed":    {nodedir.Properties: formatting, "metadata.db.new": "half"},
		"metadata log made, not told": {nodedir.Properties: formatting, "metadata.db": string(database)},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, content := range files {
				write(t, filepath.Join(dir, file), content)
			}
			s := start(t, testConfig(t, dir))
			if id, err := openIdentity(dir, 1, randomness); err != nil || !id.formatted || id.clusterID != s.clusterID() {
				t.Errorf("afterwards the directory says %+v, %v", id, err)
			}
		})
	}
}

func TestPropertiesAreReadStrictly(t *testing.T) {
	sound := identity{clusterID: "c", nodeID: 3, directoryID: [16]byte{1}, formatted: true}
	if got, err := parseIdentity(sound.text()); err != nil || got != sound {
		t.Errorf("what was written is read as %+v, %v", got, err)
	}
	for name, test := range map[string]struct {
		old, new string
		want     error
	}{
		"newer":           {"format.version=1", fmt.Sprint("format.version=", meta.LevelMax+1), meta.ErrNewerFormat},
		"no version":      {"format.version=1", "", errBadProperties},
		"no cluster":      {"cluster.id=c", "", errBadProperties},
		"no node":         {"node.id=3", "node.id=", errBadProperties},
		"short directory": {"directory.id=01", "directory.id=", errBadProperties},
		"unknown state":   {"state=formatted", "state=maybe", errBadProperties},
		"cut off":         {"state=formatted", "sta", errBadProperties},
	} {
		text := strings.Replace(sound.text(), test.old, test.new, 1)
		if _, err := parseIdentity(text); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}

// Metadata that were damaged are put back from an older copy, which does not know of the producer ids that were given out since. Their
// producers are still remembered: a new one under such an id would have its records taken for repeated ones, and lost.
func TestProducerIDsAreNewAlsoWithOlderMetadata(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := start(t, testConfig(t, dir))
	if _, err := kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	older, err := os.ReadFile(raftctl.Path(dir))
	if err != nil {
		t.Fatal(err)
	}
	for life := range 2 {
		s = start(t, testConfig(t, dir))
		record := &kgo.Record{Topic: "orders", Value: fmt.Appendf(nil, "of life %d", life)}
		if err := client(t, s).ProduceSync(t.Context(), record).FirstErr(); err != nil || record.Offset != int64(life) {
			t.Errorf("life %d: the record is at offset %d, %v", life, record.Offset, err)
		}
		stop(t, s)
		if err := os.WriteFile(raftctl.Path(dir), older, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
