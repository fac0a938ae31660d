package lab

import (
	"fmt"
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

func TestOpenMessagingRates(t *testing.T) {
	for rate, want := range map[string]float64{"0": 0, "10000000": 0, "9999999999": 0, "2000000": 2e6, "${rate:-70}": 70} {
		text := []byte(ombBase + "producerRate: " + rate)
		w, err := parse("w.yml", text, nil)
		if err != nil || w.Rate != want || strings.Contains(fmt.Sprint(w.Caveats), "--rate max") != (want == 0) {
			t.Errorf("%s: %v, %v, %v", rate, w.Rate, w.Caveats, err)
		}
		if w, err = parse("w.yml", text, []string{"rate=10000000"}); err != nil || w.Rate != 1e7 || w.Caveats != nil {
			t.Errorf("%s, overridden: %v, %v, %v", rate, w.Rate, w.Caveats, err)
		}
	}
}

func TestOpenMessagingClients(t *testing.T) {
	const file = "topics: %d\npartitionsPerTopic: 2\nsubscriptionsPerTopic: %d\nproducersPerTopic: %d\nconsumerPerSubscription: %[3]d\n" +
		"messageSize: 10\nproducerRate: 10\ntestDurationMinutes: 1\n"
	for _, test := range []struct {
		topics, groups, perTopic      int
		overrides                     string
		producers, consumers, caveats int
	}{
		{500, 1, 2, "", 1000, 1000, 0},
		{1, 1, 20_000, "", 20_000, 2, 1},
		{300, 1, 4, "", 900, 600, 2},
		{1500, 0, 1, "", 750, 1, 1},
		{1000, 5, 1, "", 1000, 200, 1},
		{2, 2000, 1, "", 2, 1, 1},
		{1_000_000, 1, 4, "partitions=1", 1000, 1000, 3},
		{50_000, 1, 4, "topics=10 partitions=4", 40, 40, 0},
		{5000, 1, 1, "producers=5000 consumers=7", 5000, 7, 0},
	} {
		w, err := parse("w.yml", fmt.Appendf(nil, file, test.topics, test.groups, test.perTopic), strings.Fields(test.overrides))
		if err != nil || w.Producers != test.producers || w.Consumers != test.consumers || len(w.Caveats) != test.caveats {
			t.Errorf("%+v: %d producers, %d consumers, %q, %v", test, w.Producers, w.Consumers, w.Caveats, err)
		}
	}
}

func TestOpenMessagingBuffersAreBoundedInBytes(t *testing.T) {
	for _, overrides := range []string{"", "record_bytes=512KiB", "record_bytes=8MiB producers=30", "producers=3000", "batch_bytes=1MiB record_bytes=1000", "record_bytes_max=1MiB"} {
		w, err := parse("w.yml", []byte(ombBase), strings.Fields(overrides))
		bytes := w.Producers * w.Window() * (w.middleRecordBytes() + bufferedRecordBytes)
		if err != nil || w.Depth > 1 && bytes > allBuffersBytes || bytes < allBuffersBytes/2 {
			t.Errorf("%s: %d bytes, %v", overrides, bytes, err)
		}
	}
	if w, err := parse("w.yml", []byte(ombBase), []string{"depth=3"}); err != nil || w.Depth != 3 {
		t.Error(w.Depth, err)
	}
}
