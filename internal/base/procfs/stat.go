package procfs

import (
	"slices"
	"strconv"
	"strings"
)

// TicksPerSecond is USER_HZ, the unit of CPU times.
const TicksPerSecond = 100

// CPUTimes is the sum for some CPUs since the system started.
type CPUTimes struct {
	// Online is those of the CPUs that exist.
	Online []int
	// IdleSeconds includes waiting for I/O. StolenSeconds is the time for which a hypervisor withheld them.
	IdleSeconds, StolenSeconds float64
}

// TimesOf parses /proc/stat.
func TimesOf(stat string, cpus []int) (times CPUTimes) {
	const idle, iowait, steal = 4, 5, 8
	for line := range strings.Lines(stat) {
		if !strings.HasPrefix(line, "cpu") {
			break
		}
		fields := strings.Fields(line)
		id, err := strconv.Atoi(strings.TrimPrefix(fields[0], "cpu"))
		if err != nil || !slices.Contains(cpus, id) {
			continue
		}
		seconds := func(i int) (value float64) {
			if i < len(fields) {
				value, _ = strconv.ParseFloat(fields[i], 64) // 0 if it is no number
			}
			return value / TicksPerSecond
		}
		times.Online = append(times.Online, id)
		times.IdleSeconds += seconds(idle) + seconds(iowait)
		times.StolenSeconds += seconds(steal)
	}
	return times
}
