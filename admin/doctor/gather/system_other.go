//go:build !linux && !darwin && !freebsd

package gather

import "ringlog/admin/doctor"

// gatherSystem finds nothing here but what Go knows.
func gatherSystem(*doctor.Facts) {}

// gatherMemory finds nothing here.
func gatherMemory(*doctor.Memory) {}

// gatherFileSystem finds nothing here.
func gatherFileSystem(*doctor.Facts, string) {}
