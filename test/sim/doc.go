// Package sim tests a whole cluster in one goroutine, on simulated disks, network and time. A run is a function of
// its seed. README.md lists the invariants, and docs/internals/testing.md says which code is real and which is modeled.
package sim
