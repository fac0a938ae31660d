package main

import (
	"strings"
	"testing"
	"unicode"
)

func TestFlagsTakeUnits(t *testing.T) {
	for line, want := range map[string]string{
		"perf produce --rate 50k": "50000", "perf produce --count 1.5M": "1500000", "perf produce --batch-bytes 64KiB": "65536",
		"perf produce --duration 1d": "24h0m0s", "consume --count 10,000": "10000", "topic create --partitions 010": "10",
		"group reset --shift -2k": "-2000", "produce --linger -1s": "-1s", "lag --interval 2min": "2m0s",
		"perf produce --rate 200.000": "thousands", "produce --batch-bytes 1,5MB": "decimal comma", "produce --batch-bytes 4GiB": "out of range",
	} {
		words := strings.Fields(line)
		name, text := words[len(words)-2][2:], words[len(words)-1]
		command, _, err := newRoot(&application{environment: environment{variable: func(string) string { return "" }}}).Find(words[:len(words)-2])
		if err != nil {
			t.Fatal(err)
		}
		err = command.Flags().Set(name, text)
		if got := command.Flags().Lookup(name).Value.String(); err == nil && got != want || err != nil && (!unicode.IsLetter(rune(want[0])) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %s, %v; want %s", line, got, err, want)
		}
	}
	requireAll(t, succeed(t, script{}, "", "perf", "run", "bulk", "--rate", "30k,60k", "--batch-bytes", "32KiB", "--dry-run"),
		"rates = [30000.0, 60000.0]", "batch_bytes = 32768")
}

func TestAmbiguousLimitsKeepTheirReleasedMeaning(t *testing.T) {
	for argument, want := range map[string]struct {
		value   float64
		warning string
	}{
		"producer_byte_rate=10Mb/s": {1e7, "bits or bytes"}, "producer_byte_rate=1Kib/s": {1024, "bits or bytes"},
		"producer_byte_rate=10MB/s": {1e7, ""}, "controller_mutation_rate=1.500": {1.5, "thousands"},
	} {
		var warnings strings.Builder
		app := &application{environment: environment{errorOutput: &warnings}}
		op, err := app.parseQuota(argument)
		if got := warnings.String(); err != nil || op.Value != want.value || !strings.Contains(got, want.warning) || (got == "") != (want.warning == "") {
			t.Errorf("%s: got %g, %v and the warning %q; want %v", argument, op.Value, err, got, want)
		}
	}
	if rate, err := new(application).bytesPerSecond("80MBPS"); err == nil {
		t.Errorf("80MBPS was read as %d", rate)
	}
}
