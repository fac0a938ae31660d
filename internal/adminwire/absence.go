package adminwire

// Absence is what one node knows of why another is fenced. Releases exchange these values.
type Absence string

// The absences. Only AbsenceStopped proves that the process has ended: a firewall or a proxy can refuse connections too.
const (
	AbsenceDisk    Absence = "disk"    // its last response said that its disk hangs
	AbsenceSilent  Absence = "silent"  // connections to its peer port time out or fail their handshake
	AbsenceRunning Absence = "running" // its peer port responds
	AbsenceStopped Absence = "stopped" // it has shut down
	AbsenceRefused Absence = "refused" // its peer port refuses connections
)
