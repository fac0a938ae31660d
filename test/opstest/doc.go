// Package opstest runs the procedures of docs/cluster.md against real broker processes.
package opstest
