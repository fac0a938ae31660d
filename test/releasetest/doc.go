// Package releasetest fails when a change breaks users of a release: its commands, flags, settings, JSON fields,
// routes, metrics, native protocol or stored data, or a rolling upgrade from it. Of the Go API, it keeps the names that
// the previous release's manual and examples show, and it type-checks those examples against this tree.
//
// Each directory in testdata describes the commit that it is named after. To record one for a new release, add
// the commit to releases and levels, make it the previous release, create its directory and run:
//
//	go test ./test/releasetest -run 'GoAPI|Names|Opens|Session' -args -record=COMMIT
//
// Then delete api.zip and api-names.txt of the release before it, and empty announcedChanges. Add the new release's feature
// level to released in meta/feature_test.go, and name its commit in test/charttest/release_test.go and tools/install-chart-tools.sh.
// The transcripts of the native protocol are written, not recorded; that command checks them against the release.
//
// The upgrade tests build a release from the git history and keep it in the user's cache directory. The quick tier
// upgrades from the previous release, and the long tier from each one since 0.8.0. The long tier also builds
// f34a2d1f, to check that a node does not start among peers that are too old.
//
// The routes are those of the admin port, the console and the HTTP frontend. Each release's data was both stopped and
// killed. The newer fixtures have two disks, an interrupted move, staged records, a queue, a mirror and a dedicated
// controller. The cluster of 952a6aa was stopped during a metadata conflict, with pending markers and Kerberos state.
// The quick tier checks the contents of every fixture, and goes on to restart, finalize and use one standalone and one
// cluster fixture of each release. The cluster fixtures need loopback ports 9700 to 9899.
// From c0ae8bc8 on, the fixtures have dead jobs, and the standalone ones a retention setting in ringlog.expiry.
// From 6683c24f on, testdata/storewriter also writes directories with the release's engine/store.
//
// Fixtures below the floor of the feature levels also open with a dead member, as an old backup, after kills during the
// raise, and in a rolling upgrade from 0.8.0. The quick tier uses one fixture for each case, and the long tier all.
//
// The rolling upgrade runs under load and ends with finalization; the long tier also rolls back and forward again.
// Meanwhile the two versions call each other for transactions, queues, forwarded HTTP requests, the console, lag and
// mirrors.
// A standalone broker is also killed under load, after which the release must serve every acknowledged record.
//
// The tests also type-check the module for macOS and arm64, and in the long tier for FreeBSD.
package releasetest
