// Package cuttest cuts the power of a real file system under the real engine: ext4, XFS and Btrfs on a device that
// reorders, loses and tears writes (package loopfs). Again and again the engine runs under load, loses its disk at a
// moment that was drawn, and is started on what the file system then has.
//
// The package itself is the memory of what one log's user was told, the Ledger,
// which judges what a start finds; it knows no disk, and its own tests plant
// every kind of fault. Load and cuts are in its test files:
//
//	RINGLOG_SOAK=1 go test ./test/cuttest -run TestCut -v -args -cuts=60 -seed=7
//
// It shows that every write, name, extent, size and rename that an answer relied on had been
// synced before: of segments that were created, rolled, deleted and reused, of
// log.meta, checkpoint, snapshots and indexes, of prepared space that is
// written for the first time. Cuts are aimed at the moment after each of these
// operations, in the load and in recoveries, and at any time.
//
// A seed fixes the load and the aim. How far the engine got by then it cannot
// fix, so a failure prints the seed and what contradicts the ledger.
package cuttest
