// Package opstest runs the procedures of docs/guide/cluster.md against real broker processes.
package opstest
