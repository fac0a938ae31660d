// Package procfs parses what Linux reports of mounts and control groups. It reads no file, so it is tested everywhere.
package procfs

import (
	"slices"
	"strconv"
	"strings"
)

// Mount is one line of mountinfo (proc(5)).
type Mount struct {
	Device  string // major:minor
	Root    string // the directory of the file system that is mounted
	Point   string
	Options []string // of the mount, then those of the file system
	Kind    string   // type of the file system
	Source  string   // such as /dev/sda1
}

// Option returns the value of an option such as upperdir=/a, or "".
func (m Mount) Option(name string) string {
	for _, option := range m.Options {
		if value, found := strings.CutPrefix(option, name+"="); found {
			return unescape(value)
		}
	}
	return ""
}

// MountOf finds the mount that an absolute path without symbolic links is on.
func MountOf(mountinfo, at string) (found Mount, ok bool) {
	for line := range strings.Lines(mountinfo) {
		m, whole := parseMount(line)
		// The last of those with the longest path covers the others.
		if whole && under(m.Point, at) && len(m.Point) >= len(found.Point) {
			found, ok = m, true
		}
	}
	return found, ok
}

// parseMount reads a line such as
//
//	36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue
func parseMount(line string) (m Mount, ok bool) {
	before, after, found := strings.Cut(line, " - ")
	of, on := strings.Fields(before), strings.Fields(after)
	if !found || len(of) < 6 || len(on) < 2 {
		return Mount{}, false
	}
	m = Mount{Device: of[2], Root: unescape(of[3]), Point: unescape(of[4]), Options: strings.Split(of[5], ","), Kind: on[0], Source: unescape(on[1])}
	if len(on) > 2 {
		for option := range strings.SplitSeq(on[2], ",") {
			// That the file system could be written to says nothing of this mount.
			if option != "rw" && !slices.Contains(m.Options, option) {
				m.Options = append(m.Options, option)
			}
		}
	}
	return m, true
}

// unescape turns \040 and the like into what they stand for.
func unescape(text string) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] == '\\' && i+3 < len(text) {
			if code, err := strconv.ParseUint(text[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(code))
				i += 3
				continue
			}
		}
		b.WriteByte(text[i])
	}
	return b.String()
}

// under says whether a path is a directory or lies below it.
func under(directory, at string) bool {
	return directory == "/" || at == directory || strings.HasPrefix(at, directory+"/")
}
