package loopfs

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ringlog/test/kit/volume"
)

// xfsBadBlock matches the kernel's report of a metadata block that fails verification, with its type and its sector.
var xfsBadBlock = regexp.MustCompile(`Metadata (?:CRC error|corruption) detected at .*, (xfs_\w+) block (0x[0-9a-f]+)`)

// hasTornDirectory recognizes the known case of a failed mount: XFS has rejected only directory blocks,
// and the cut has torn a write of each.
func hasTornDirectory(damage volume.Damage, kernelLog string) bool {
	reports := xfsBadBlock.FindAllStringSubmatch(kernelLog, -1)
	for _, report := range reports {
		sector, err := strconv.ParseInt(report[2], 0, 64)
		wasTorn := slices.ContainsFunc(damage.Torn, func(e volume.Extent) bool { return e.Contains(sector * volume.SectorBytes) })
		if err != nil || !wasTorn || !strings.HasPrefix(report[1], "xfs_dir3_") {
			return false
		}
	}
	return len(reports) > 0
}
