// Package sim tests a whole cluster in one goroutine, on simulated disks, network and time. A run is a function of
// its seed. docs/internals/testing.md lists the invariants and says which code is real and which is modeled.
package sim
