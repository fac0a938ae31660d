// Package killtest kills the real binary under load, again and again, and looks
// for every record that it had acknowledged: each must be there once, at its
// offset, unchanged, in its producer's order, between dense offsets, with
// nothing beside what was sent, and whatever a consumer was ever shown must still be
// there too. Of a compacted topic, a reader must end with the newest value of every
// key.
//
// Package history checks the records. This package adds a check of topics that are
// created and deleted; the load and the kills are in its test files:
//
//	go test ./test/killtest -run TestKill -v -args -kills=25 -seed=7
//
// A seed fixes the schedule (what is sent where, when the kill comes). How far
// the broker got by then it cannot fix, so a failure prints the seed and the
// history that contradicts it.
package killtest
