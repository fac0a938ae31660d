package adminwire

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
	// Held counts the logs that have data on a cordoned disk, also those that no replica lists. FirstHeld is the id of one.
	Held      int    `json:"held,omitempty"`
	FirstHeld string `json:"first_held,omitempty"`
	// Damage lists the replicas with corrupt or missing records.
	Damage []Damage `json:"damage,omitempty"`
	// ReservedBytes is preallocated for future records, or nil if unknown.
	ReservedBytes *int64 `json:"reserved_bytes,omitempty"`
}

// DescribeDisk returns the state of a disk. offline is nil unless it has failed or is missing.
func DescribeDisk(offline error, full bool) Disk {
	switch {
	case offline != nil:
		return Disk{State: DiskOffline, Error: offline.Error()}
	case full:
		return Disk{State: DiskFull}
	}
	return Disk{State: DiskOnline}
}
