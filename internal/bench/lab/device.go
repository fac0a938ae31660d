package lab

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// DeviceBusyTime is how long the device under dir has had requests in flight, or 0 if that is unknown.
func DeviceBusyTime(dir string) time.Duration {
	const ioTicksField = 9
	var stat unix.Stat_t
	_ = unix.Stat(dir, &stat)
	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev))))
	fields := strings.Fields(string(text))
	if len(fields) <= ioTicksField {
		return 0
	}
	busy, _ := time.ParseDuration(fields[ioTicksField] + "ms")
	return busy
}
