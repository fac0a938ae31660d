package lab

// Outcome says whether a run carried its load.
type Outcome string

// The outcomes.
const (
	Sustained    Outcome = "sustained"
	NotSustained Outcome = "not-sustained"
	// Unpaced is a run without an offered rate, which shows the most that its clients got.
	Unpaced Outcome = "unpaced"
)

// Limit is what kept a run from going faster.
type Limit string

// The limits.
const (
	LimitOfferedRate    Limit = "offered-rate"
	LimitDiskBytes      Limit = "disk-bytes"
	LimitDiskOperations Limit = "disk-operations"
	LimitLink           Limit = "link"
	LimitBrokerCPU      Limit = "broker-cpu"
	LimitGenerator      Limit = "generator"
	LimitInFlight       Limit = "in-flight"
	LimitUnknown        Limit = "unknown"
	// LimitDisk is a disk that ran out of either bytes or operations.
	LimitDisk Limit = "disk"
)

// RunVerdict is the conclusion from one run.
type RunVerdict struct {
	Outcome          Outcome  `json:"outcome"`
	RecordsPerSecond float64  `json:"records_per_s"`
	P99Micros        int64    `json:"p99_us,omitempty"`
	Limit            Limit    `json:"limit"`
	Evidence         []string `json:"evidence,omitempty"`
	Next             string   `json:"next,omitempty"`
}

// DeviceUse is what the brokers' disks did during the measured period, summed over the brokers.
type DeviceUse struct {
	Brokers         int   `json:"brokers"`
	WriteBytes      int64 `json:"write_bytes"`
	WriteOperations int64 `json:"write_operations"`
	ReadBytes       int64 `json:"read_bytes"`
	ReadOperations  int64 `json:"read_operations"`
	// Devices counts a device that brokers share once.
	Devices int `json:"devices,omitempty"`
}

// keepsUpShare is the part of the offered rate that a sustained run reaches.
const keepsUpShare = 0.97

// CarriedRate is the record rate that the producers and the average group both reached.
func (r Result) CarriedRate() float64 {
	if r.Workload.Groups == 0 {
		return r.Produce.RecordsPerSecond
	}
	return min(r.Produce.RecordsPerSecond, r.Consume.RecordsPerSecond/float64(r.Workload.Groups))
}

// KeptUp reports whether a paced run sustained its offered rate.
func (r Result) KeptUp() bool {
	return r.Error == "" && len(r.MissedWorkers) == 0 && !r.backlogRemains() && !r.queueGrows() &&
		r.CarriedRate() >= keepsUpShare*r.Workload.Rate
}

// queueGrows reports a shortfall that the median latency shows to be a growing queue, and not a pause at the end.
func (r Result) queueGrows() bool {
	share := r.CarriedRate() / r.Workload.Rate
	behindMillis := (1 - share) * r.Seconds * 1000
	queued := millis(r.Produce.Latency).p50 > behindMillis/3 || millis(r.Consume.Latency).p50 > behindMillis/3
	return share < closeShare && queued
}
