//go:build !linux && !darwin && !freebsd

package gather

import "ringlog/admin/doctor"

// gatherLimits finds no limits here.
func gatherLimits(*doctor.Facts) {}
