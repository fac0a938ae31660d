// Package releasetest fails when a change breaks users of the last release: its
// Go API, commands, flags, settings, JSON fields, routes, metrics or stored data.
//
// The baselines in testdata describe commit 616ddf1. To record them from a
// checkout of a release:
//
//	go test ./internal/test/releasetest -args -record=/path/to/checkout
package releasetest
