// Package releasetest fails when a change breaks users of a release: its Go API, commands, flags, settings, JSON
// fields, routes, metrics, native protocol or stored data, or a rolling upgrade from it.
//
// Each directory in testdata describes the commit that it is named after. To record one for a new release, add
// the commit to releases and levels, make it the previous release, create its directory and run:
//
//	go test ./internal/test/releasetest -run 'GoAPI|Names|Opens|Session' -args -record=COMMIT
//
// The transcripts of the native protocol are written, not recorded; that command checks them against the release.
//
// The upgrade tests build a release from the git history and keep it in the user's cache directory. The quick tier
// upgrades from the previous release, and the long tier from each one that has clusters. A test that needs what only
// an older release does names that release, and so runs in the long tier.
package releasetest
