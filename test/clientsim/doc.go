// Package clientsim runs random programs that use the native client against real brokers, on a simulated clock and a
// network in memory. A seed chooses the programs, their mistakes, and the faults of the network and the cluster. After
// the faults end, the programs handle errors as the manual says, and must finish all work within recoveryTime.
//
//	go test ./test/clientsim -args -seeds=1000 -first=0     # fresh seeds
//	go test ./test/clientsim -v -count=20 -args -first=7    # one seed, with its trace
//
// With -failfast, the run stops at the first seed that fails.
//
// A seed fixes the plan but not the order in which goroutines run, so a failure may need several runs to repeat.
// README.md lists the properties.
package clientsim
