// Package opstest runs the guide and the procedures of docs/operating against real broker processes.
package opstest
