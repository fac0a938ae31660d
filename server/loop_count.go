package server

import "ringlog/net/loop"

// defaultLoops returns the default number of event loops. Shards must be set.
func (c *Config) defaultLoops() int {
	_, cpus, _ := parseAffinity(c.CPUAffinity) // validation reports the error
	descriptors, _ := descriptorLimit()
	return limitLoops(loop.DefaultLoopCount(), c.Shards, len(cpus), descriptors)
}

// limitLoops keeps the loops off the shards' CPUs in a CPU list, and within the reserve of descriptors. 0 is no limit.
func limitLoops(loops, shards, listedCPUs int, descriptors uint64) int {
	const descriptorsPerLoop, loopsAlwaysAllowed = 128, 8
	if listedCPUs > 0 {
		loops = min(loops, max(listedCPUs-shards, 1))
	}
	if descriptors > 0 {
		loops = int(min(uint64(loops), max(descriptors/descriptorsPerLoop, loopsAlwaysAllowed)))
	}
	return loops
}
