// Storewriter writes a fixture of engine/store and prints what the store must contain. TestReleasedStoreOpens copies
// it into a release's source and runs it there:
//
//	storewriter DIRECTORY stopped|killed
package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"log"
	"os"
	"strings"
	"time"

	"ringlog/engine/store"
	"ringlog/engine/storedir"
	"ringlog/record"
)

const (
	recordsPerAppend = 4
	// century is a retention that keeps the fixture from expiring.
	century = 100 * 365 * 24 * time.Hour
	// splitOffset lies inside the second append of a log.
	splitOffset = recordsPerAppend + 2
)

var ctx = context.Background()

func main() {
	dir, killed := os.Args[1], os.Args[2] == "killed"
	options := store.Options{MemoryBytes: 8 << 20}
	s, err := store.Open(ctx, dir, options)
	check(err)
	fill(s, "events", 3, 1)
	fill(s, "empty", 0, 1)
	fill(s, "reused", 2, 1)
	check(fill(s, "retained", 0, 1).SetRetention(ctx, century, 4<<20))
	fill(s, "retained", 6, 4000) // more than one segment
	check(s.Close())

	// If the store is killed, recovery needs the journal for what follows.
	s, err = store.Open(ctx, dir, options)
	check(err)
	check(fill(s, "trimmed", 3, 1).TrimFront(ctx, splitOffset))
	check(fill(s, "truncated", 3, 1).Truncate(ctx, splitOffset))
	check(s.DeleteLog(ctx, "reused"))
	for _, name := range []string{"events", "reused", "truncated"} {
		fill(s, name, 1, 2)
	}
	if !killed {
		printStore(s, dir)
		check(s.Close())
		return
	}
	fill(s, "deleting", 1, 1)
	interruptChanges(dir, fill(s, "truncating", 3, 1))
	printStore(s, dir)
	// Exiting without Close leaves what a kill does.
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// fill creates a log if necessary and appends to it. Each record repeats its position.
func fill(s *store.Store, name string, appends, repeats int) *store.Log {
	l, err := s.CreateLog(ctx, name)
	check(err)
	for range appends {
		_, end := l.Offsets()
		var values [][]byte
		for i := range int64(recordsPerAppend) {
			values = append(values, []byte(strings.Repeat(fmt.Sprintf("%s at %d;", name, end+i), repeats)))
		}
		_, err := l.Append(ctx, values...)
		check(err)
	}
	return l
}

// interruptChanges stores the catalog that DeleteLog and Truncate write before they change a log.
func interruptChanges(dir string, truncating *store.Log) {
	var builder record.Builder
	builder.Reset(record.BuilderOptions{BaseOffset: recordsPerAppend})
	for r, err := range truncating.Read(ctx, recordsPerAppend) {
		check(err)
		if r.Offset < splitOffset {
			builder.Append(time.Now().UnixMilli(), nil, r.Value)
		}
	}
	kept, err := builder.Build()
	check(err)
	catalog, err := storedir.Read(dir)
	check(err)
	writer, err := storedir.OpenWriter(dir)
	check(err)
	check(writer.Commit(storedir.Catalog{
		"deleting":   {ID: catalog["deleting"].ID, Deleted: true},
		"truncating": {ID: catalog["truncating"].ID, Rewrite: &storedir.Rewrite{Batch: kept}},
	}))
	check(writer.Close())
}

// printStore prints the logs as they are once the interrupted changes have completed.
func printStore(s *store.Store, dir string) {
	catalog, err := storedir.Read(dir)
	check(err)
	for name, entry := range catalog {
		if entry.Deleted {
			continue
		}
		l, err := s.OpenLog(name)
		check(err)
		start, end := l.Offsets()
		if entry.Rewrite != nil {
			end = splitOffset
		}
		fmt.Printf("%s: offsets %d to %d, retention %d ms and %d bytes\n", name, start, end, entry.RetentionMillis, entry.RetentionBytes)
		for r, err := range l.Read(ctx, start) {
			check(err)
			if r.Offset < end {
				fmt.Printf("%s #%d: %d bytes, CRC %08x\n", name, r.Offset, len(r.Value), crc32.ChecksumIEEE(r.Value))
			}
		}
	}
}
