//go:build linux || darwin || freebsd

package gather

import (
	"golang.org/x/sys/unix"

	"ringlog/admin/doctor"
)

func gatherLimits(f *doctor.Facts) {
	_, f.Limits.Files = resourceLimits(unix.RLIMIT_NOFILE) // a broker raises only this one
	f.Limits.MemlockBytes, _ = resourceLimits(unix.RLIMIT_MEMLOCK)
}

// resourceLimits returns the limit in effect and how far it may be raised, or 0 if they are unknown.
func resourceLimits(resource int) (soft, hard int64) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(resource, &limit); err != nil {
		return 0, 0
	}
	return int64(min(uint64(limit.Cur), uint64(doctor.Unlimited))), int64(min(uint64(limit.Max), uint64(doctor.Unlimited)))
}
