package features

// DiskTag is a tagged field of DescribeLogDirs. If the request has it, each entry of the response that is a disk has it
// too, with a JSON Disk.
const DiskTag = 0x5264

// DiskState is the condition of one data directory of a broker.
type DiskState string

// The states of a disk.
const (
	DiskOnline DiskState = "online"
	// DiskFull rejects appends that need new space.
	DiskFull DiskState = "full"
	// DiskOffline has failed or is missing.
	DiskOffline DiskState = "offline"
)

// Disk is what DescribeLogDirs has no field for.
type Disk struct {
	State DiskState `json:"state"`
	// Error is why the disk is offline.
	Error string `json:"error,omitempty"`
}

// DescribeDisk returns the state of a disk. offline is nil unless it has failed or is missing.
func DescribeDisk(offline error, full bool) Disk {
	switch {
	case offline != nil:
		return Disk{DiskOffline, offline.Error()}
	case full:
		return Disk{State: DiskFull}
	}
	return Disk{State: DiskOnline}
}
