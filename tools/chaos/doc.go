// Package chaos runs real brokers under a seeded schedule of process, network
// and disk faults, with the workload and checker of `ringlog drill`.
//
// Each broker has its own network namespace and loop file system. The run is
// itself in private network and mount namespaces, so it reaches no other host and
// leaves no device, mount or firewall rule behind. It needs Linux and root:
//
//	make chaos FAULTS=500 SEED=7
package chaos
