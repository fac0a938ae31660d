package lab

import (
	"strings"
	"testing"
)

func TestBuiltinsRoundTrip(t *testing.T) {
	for _, name := range Builtins() {
		w, err := Load(name)
		if err != nil {
			t.Fatal(err)
		}
		again, err := parse("copy.toml", []byte(w.TOML()), nil)
		if changed := changedKeys(w, again); err != nil || changed != nil {
			t.Errorf("%s: %v %v", name, err, changed)
		}
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	for line, want := range map[string]string{
		"partitons = 3": "unknown key", "partitions = 0": "not between", `partitions = "x"`: "not an integer",
		"duration = 30": "not a duration", "duration = 30s": "", "duration = {}": "table", "acks = 2": "not all",
		"rate = nan": "not a rate", "rates = [1, -1]": "must be", "[producer]": "no tables", "a.b = 1": "no tables",
		"keys = 2": "already", `protocol = "raw"`: "does not support keys", "scanners = 1": "prefill_bytes",
	} {
		_, err := parse("w.toml", []byte("# comment\r\nkeys = 1\r\n"+line), nil)
		if err == nil || !strings.HasPrefix(err.Error(), "w.toml:3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want line 3 and %q", line, err, want)
		}
	}
}

func TestOverrides(t *testing.T) {
	w, err := Load("latency", "rates=[10,20]", "acks=1", "duration=2s", "name=7", "keys=5")
	steps := w.Steps()
	if err != nil || len(steps) != 2 || steps[1].Title() != "7 at 20/s" || w.Acks.Code != 1 || w.Duration.Seconds() != 2 || w.Protocol != "kafka" {
		t.Errorf("%+v, %v", w, err)
	}
}
