package sizing

// SpreadMax is the largest value of disk_spread and cpu_spread.
const SpreadMax = 0.9

// Range holds the results at both ends of disk_spread and cpu_spread.
type Range struct {
	BrokersLow  float64 `json:"brokers_low"`
	BrokersHigh float64 `json:"brokers_high"`
	// RateLow and RateHigh are the records per second that saturate the planned brokers.
	RateLow  float64 `json:"max_rate_low"`
	RateHigh float64 `json:"max_rate_high"`
}

func (in Inputs) outcomes() *Range {
	disk, cpu := in["disk_spread"].Value, in["cpu_spread"].Value
	if disk == 0 && cpu == 0 {
		return nil
	}
	fleet := in.with("broker_count", in.solve()["brokers"])
	at := func(sign float64) map[string]float64 {
		varied := fleet.with("disk_throughput", in["disk_throughput"].Value*(1+sign*disk)).with("disk_iops", in["disk_iops"].Value*(1+sign*disk))
		for _, name := range []string{"cpu_produce", "cpu_replicate", "cpu_consume", "cpu_serial"} {
			varied = varied.with(name, in[name].Value*(1-sign*cpu))
		}
		return varied.solve()
	}
	fast, slow := at(1), at(-1)
	return &Range{fast["recommended"], slow["recommended"], slow["max_rate"], fast["max_rate"]}
}
