package store_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"ringlog/engine/store"
)

func Example() {
	ctx := context.Background()
	dir, _ := os.MkdirTemp("", "store")
	defer os.RemoveAll(dir)

	s, err := store.Open(ctx, dir, store.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer s.Close()
	events, err := s.CreateLog(ctx, "events")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := events.Append(ctx, []byte("created"), []byte("paid")); err != nil {
		log.Fatal(err)
	}
	start, _ := events.Offsets()
	for record, err := range events.Read(ctx, start) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(record.Offset, string(record.Value))
	}
	// Output:
	// 0 created
	// 1 paid
}

// temporaryLog returns an empty log, and a function that removes it.
func temporaryLog(ctx context.Context) (*store.Log, func()) {
	dir, _ := os.MkdirTemp("", "store")
	s, err := store.Open(ctx, dir, store.Options{})
	if err != nil {
		log.Fatal(err)
	}
	events, err := s.CreateLog(ctx, "events")
	if err != nil {
		log.Fatal(err)
	}
	return events, func() { s.Close(); os.RemoveAll(dir) }
}

// One goroutine keeps many appends in flight, so that they share fsyncs.
func ExamplePipeline() {
	ctx := context.Background()
	events, remove := temporaryLog(ctx)
	defer remove()

	pipeline := events.Pipeline()
	var last *store.Pending
	for i := range 1000 {
		var err error
		if last, err = pipeline.Append(ctx, fmt.Append(nil, "event ", i)); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(last.Wait(ctx)) // all earlier ones are durable too
	// Output: 999 <nil>
}

func ExampleLog_Follow() {
	ctx := context.Background()
	events, remove := temporaryLog(ctx)
	defer remove()

	_, end := events.Offsets()
	go events.Append(ctx, []byte("news"))
	for record, err := range events.Follow(ctx, end) {
		fmt.Println(string(record.Value), err)
		break
	}
	// Output: news <nil>
}

// Of several writers that have read the same state, only one appends its event.
func ExampleLog_AppendAt() {
	ctx := context.Background()
	events, remove := temporaryLog(ctx)
	defer remove()

	_, end := events.Offsets()
	fmt.Println(events.AppendAt(ctx, end, []byte("sold to Ann")))
	if err := events.AppendAt(ctx, end, []byte("sold to Bob")); errors.Is(err, store.ErrConflict) {
		winner, err := events.Get(ctx, end)
		fmt.Println(string(winner.Value), err)
	}
	// Output:
	// <nil>
	// sold to Ann <nil>
}

// A follower that has installed a snapshot goes on after it.
func ExampleLog_Reset() {
	ctx := context.Background()
	events, remove := temporaryLog(ctx)
	defer remove()

	fmt.Println(events.Reset(ctx, 5000))
	fmt.Println(events.Append(ctx, []byte("a")))
	// Output:
	// <nil>
	// 5000 <nil>
}

// A replicated state machine drops what a snapshot covers, and what a new leader has replaced.
func ExampleLog_Truncate() {
	ctx := context.Background()
	events, remove := temporaryLog(ctx)
	defer remove()

	fmt.Println(events.Append(ctx, []byte("a"), []byte("b"), []byte("c"), []byte("d")))
	fmt.Println(events.TrimFront(ctx, 1), events.Truncate(ctx, 3))
	fmt.Println(events.Offsets())
	// Output:
	// 0 <nil>
	// <nil> <nil>
	// 1 3
}
