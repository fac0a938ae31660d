// Package store gives a Go program durable, append-only logs in a directory. It runs Ringlog's storage engine without a
// broker: all logs share one write-ahead log, so concurrent appends share an fsync, also across logs.
//
//	s, err := store.Open(ctx, "data", store.Options{})
//	...
//	defer s.Close()
//	log, err := s.CreateLog(ctx, "events")
//	offset, err := log.Append(ctx, []byte("hello"))
//	for record, err := range log.Read(ctx, offset) {
//		...
//	}
//
// A record is a non-empty byte slice. Offsets count a log's records from 0, without gaps. Any number of goroutines may
// use a [Store] and its logs. An append is atomic within its log; there are no transactions across logs.
//
// A context bounds how long a call waits. Except for an append, a change that has begun completes, so a context's error
// means that nothing has changed.
//
// The package needs a 64-bit Unix system, and is tested on Linux.
//
// # Crashes
//
// An append that has returned its offset survives a crash or a power cut. One that was in progress is afterwards there
// with all its records or with none, and so are the changes of every other method. Readers see only durable records.
// This assumes that fsync works. Corruption of the very last commit before a crash cannot be told from an interrupted
// write, and is treated as one.
//
// # Errors
//
// Test errors with [errors.Is]. After a failed write or fsync, the affected logs reject appends. Close the store then, and
// remount the file system or reboot before you open it again, because the page cache may show data that the disk lacks.
// A log whose files are lost or corrupt gives [ErrCorrupt], and never appears empty.
// "ringlog dump --verify --data-dir DIR" checks a closed store.
package store
