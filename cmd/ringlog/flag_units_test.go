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
