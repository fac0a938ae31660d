package lab

import (
	"strings"
	"testing"
)

func TestKeysTakeUnitsAndAnyCase(t *testing.T) {
	for line, want := range map[string]string{
		`rates = ["5k", "7.5k"]`: "rates = [5000.0, 7500.0]", `rates = "100,200"`: "rates = [100.0, 200.0]", `rates = "20,000"`: "rates = [20000.0]",
		`rate = "2.5M"`: "rate = 2500000.0", `batch_bytes = "256KiB"`: "batch_bytes = 262144", `partitions = "24"`: "partitions = 24",
		`keys = 1e5`: "keys = 100000", `duration = "3 min"`: "duration = '3m0s'", `compression = "ZSTD"`: "compression = 'zstd'",
		`acks = "Leader"`: "acks = 'leader'", `Record-Bytes = 700`: "record_bytes = 700", "depth\u00a0= 9": "depth = 9",
		`compressibility = "25%"`: "compressibility = 0.25", `topic_config = "segment.bytes = 16MiB"`: "topic_config = ['segment.bytes=16777216']",
	} {
		fromFile, fileErr := parse("w.toml", []byte(line), nil)
		fromFlag, flagErr := parse("w.toml", []byte("groups = 0"), []string{strings.ReplaceAll(line, `"`, "")})
		if fileErr != nil || flagErr != nil || !strings.Contains(fromFile.TOML(), want+"\n") || fromFlag.TOML() != fromFile.TOML() {
			t.Errorf("%s: %v, %v; want %s in\n%s\nand in\n%s", line, fileErr, flagErr, want, fromFile.TOML(), fromFlag.TOML())
		}
	}
}

func TestAmbiguousKeysNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"rate = 200.000": "thousands", `rates = "1,5k"`: "decimal comma", `record_bytes = "1.024"`: "thousands",
		`topic_config = "retention.ms=7"`: "needs a unit", `topic_config = ["retention.bytes=10"]`: "needs a unit",
		"rate = [1, 2]": "one value", "warm_up = '1s'\nwarm-up = '2s'": "already set at w.toml:1",
	} {
		if _, err := parse("w.toml", []byte(text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestShortRetentionCanBeReadAgain(t *testing.T) {
	w, err := parse("w.toml", []byte(`topic_config = "retention.ms=7ms"`), nil)
	if err == nil {
		w, err = parse("shown.toml", []byte(w.TOML()), nil)
	}
	if err != nil || *w.topicConfigs()["retention.ms"] != "7" {
		t.Errorf("got %v, %v", w.TopicConfig, err)
	}
}
