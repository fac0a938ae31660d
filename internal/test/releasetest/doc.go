// Package releasetest fails when a change breaks users of a release: its Go API, commands, flags, settings, JSON
// fields, routes, metrics, native protocol or stored data, or a rolling upgrade from it.
//
// Each directory in testdata describes the commit that it is named after. To record one for a new release, add
// the commit to releases and run:
//
//	go test ./internal/test/releasetest -args -record=COMMIT
//
// The upgrade tests build the previous release from the git history and keep it in the user's cache directory.
package releasetest
