package lab

import (
	"time"

	"ringlog/internal/base/resources"
)

// DeviceBusyTime is how long the average device under dir has had requests in flight, or 0 if that is unknown.
func DeviceBusyTime(dir string) (busy time.Duration) {
	devices := resources.Read(dir).Devices
	for _, d := range devices {
		busy += time.Duration(d.BusySeconds*float64(time.Second)) / time.Duration(len(devices))
	}
	return busy
}
