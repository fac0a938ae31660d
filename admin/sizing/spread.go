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
	fast, slow := fleet.varied(1).solve(), fleet.varied(-1).solve()
	return &Range{fast["recommended"], slow["recommended"], slow["max_rate"], fast["max_rate"]}
}

// varied moves the inputs to the fast (1) or slow (-1) end of their spread.
func (in Inputs) varied(sign float64) Inputs {
	for _, name := range []string{"disk_throughput", "disk_iops"} {
		in = in.with(name, in[name].Value*(1+sign*in["disk_spread"].Value))
	}
	for _, name := range []string{"cpu_produce", "cpu_replicate", "cpu_consume", "cpu_serial"} {
		in = in.with(name, in[name].Value*(1-sign*in["cpu_spread"].Value))
	}
	return in
}
