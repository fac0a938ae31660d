package doctor

import (
	"fmt"
	"strings"
)

// Examine judges the facts. The findings are in a fixed order, from the kernel up to a
// running broker.
func Examine(f *Facts) []Finding {
	var l list
	for _, rule := range []func(*Facts, *list){
		examineUnfinished, examinePlatform, examineRing, examineZeroCopy, examineSysctl, examineMemlock, examineFiles,
		examineConfig, examineSettings, examineDirectory, examineDisks, examineStartup, examineStorage,
		examineMemory, examineHugePages, examineOvercommit, examineProcessor, examinePlacement, examineClock, examineClockSource,
		examineCongestion, examineListener, examineAdvertised, examinePeerCertificate, examineBroker, examineMembers, examineControllers, examineHealth, examinePartitions,
		examineUnchecked,
	} {
		rule(f, &l)
	}
	return l
}

// bytes writes a number of bytes for people.
func bytes(n int64) string {
	const units = "KMGTPE"
	if n < 1<<10 {
		return fmt.Sprintf("%d bytes", n)
	}
	size, unit := float64(n)/1024, 0
	for size >= 1024 && unit < len(units)-1 {
		size /= 1024
		unit++
	}
	return fmt.Sprintf("%s %ciB", strings.TrimSuffix(fmt.Sprintf("%.1f", size), ".0"), units[unit])
}
