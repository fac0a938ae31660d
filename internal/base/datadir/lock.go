package datadir

// LockName is the file that brokers, stores and tools lock while they use its directory.
const LockName = "ringlog.lock"

// HeldError says that another process has the lock of a directory.
type HeldError struct {
	Directory string
	Holder    string // a process id, or "unknown"
	Read      bool   // the holder has called Share
}

func (e *HeldError) Error() string { return e.Directory + " is locked by process " + e.Holder }
