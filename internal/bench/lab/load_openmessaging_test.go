package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const ombBase = "topics: 3\npartitionsPerTopic: 8\nmessageSize: 4\nproducersPerTopic: 2\ntestDurationMinutes: 2\n"

func writePayload(t *testing.T, content string) (dir string) {
	dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "values"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOpenMessagingTranslation(t *testing.T) {
	dir := writePayload(t, "a\n\x00b")
	text := ombBase + "payloadFile: values\nsubscriptionsPerTopic: 2\nconsumerPerSubscription: 4\nconsumerBacklogSizeGB: 6\nkeyDistributor: KEY_ROUND_ROBIN\nramp: [1]\nproducerRate: 0\n"
	got, err := parse(filepath.Join(dir, "workloads", "w.yaml"), []byte(text), []string{"rates=7"})
	want := got
	want.Name, want.Topics, want.Partitions, want.Producers, want.Groups, want.Consumers, want.Keys = "w", 3, 8, 6, 2, 12, 10_000
	want.WarmUp.Duration, want.Duration.Duration, want.BacklogBytes = time.Minute, 2*time.Minute, 3<<30
	want.PayloadFile, want.PayloadWhole, want.RecordBytes = filepath.Join(dir, "values"), true, 4
	if changed := changedKeys(got, want); err != nil || changed != nil || len(got.Caveats) != 3 {
		t.Fatal(err, changed, got.Caveats)
	}
	for i, prefix := range []string{`w.yaml:10: "keyDistributor"`, `w.yaml:5: "testDurationMinutes"`, `w.yaml:11: "ramp"`} {
		if !strings.HasPrefix(got.Caveats[i], prefix) {
			t.Errorf("%s, want %s", got.Caveats[i], prefix)
		}
	}
	if again, err := parse("copy.toml", []byte(got.TOML()), nil); err != nil || changedKeys(got, again) != nil {
		t.Error(err, changedKeys(got, again))
	}
	if w, err := parse("pipe", []byte(ombBase+"useRandomizedPayloads: true\nrandomBytesRatio:\u00a00.25\n```"), nil); err != nil || w.Compressibility != 0.75 {
		t.Error(err, w.Compressibility)
	}
}

func TestOpenMessagingErrorsNameKeyAndLine(t *testing.T) {
	for _, line := range []string{"topics: 1", "producerRate: fast", "producerRate:", "producerRate: -1", "producerRate: [1]", "producerRate: 0.1", "subscriptionsPerTopic: 1.5",
		"keyDistributor: ZIPF", "useRandomizedPayloads: maybe", "payloadFile: absent", "consumerBacklogSizeGB: 1"} {
		key, _, _ := strings.Cut(line, ":")
		if _, err := parse("w.yml", []byte(ombBase+line), nil); err == nil || !strings.HasPrefix(err.Error(), "w.yml:6: ") || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", line, err)
		}
	}
	for text, want := range map[string]string{"": "needs this key", "topcs: 1": `line 1 has "topcs"`, "- a": "w.yml:1", ombBase + "---\nname: b": "w.yml:7", ombBase + "a: b: c": "line 6"} {
		if _, err := parse("w.yml", []byte(text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
