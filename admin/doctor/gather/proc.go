package gather

import (
	"strconv"
	"strings"
)

// What Linux writes into /proc and /sys, read; apart from the files themselves, so that it is
// tested everywhere.

// seccompMode reads /proc/self/status: 0 none, 1 strict, 2 a filter, -1 not said.
func seccompMode(status string) int {
	for line := range strings.Lines(status) {
		if rest, found := strings.CutPrefix(line, "Seccomp:"); found {
			if mode, err := strconv.Atoi(strings.TrimSpace(rest)); err == nil {
				return mode
			}
		}
	}
	return -1
}

// meminfoBytes reads a line of /proc/meminfo; 0 when it is not there.
func meminfoBytes(meminfo, name string) int64 {
	for line := range strings.Lines(meminfo) {
		if rest, found := strings.CutPrefix(line, name+":"); found {
			kibibytes, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			if err == nil {
				return kibibytes << 10
			}
		}
	}
	return 0
}

// chosen returns the word in brackets: "always [madvise] never" is madvise.
func chosen(text string) string {
	_, rest, _ := strings.Cut(text, "[")
	word, _, found := strings.Cut(rest, "]")
	if !found {
		return ""
	}
	return word
}
