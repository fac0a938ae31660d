package gateway

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/extension"
)

type readMethod func(context.Context, extension.ReadRequest, func(extension.Page) error) error

// fill stores two batches whose values consist of the topic's name.
func (h *hubTest) fill(topic string, count, size int) {
	for range 2 {
		h.put(topic, 0, slices.Repeat([]string{strings.Repeat(topic, size)}, count/2)...)
	}
}

// expectFilled also checks that no value reaches into the bytes of another.
func (h *hubTest) expectFilled(page extension.Page, topic string, count, size int) {
	h.Helper()
	if len(page.Records) != count {
		h.Fatalf("topic %s: got %d records, want %d", topic, len(page.Records), count)
	}
	want := bytes.Repeat([]byte(topic), size)
	for i, r := range page.Records {
		if r.Offset != int64(i) || !bytes.Equal(r.Value[:cap(r.Value)], want) {
			h.Fatalf("topic %s: record %d has offset %d and value %.20q", topic, i, r.Offset, r.Value)
		}
	}
}

// Other clients borrow pages of the same size while a page is in use, and after a page of Read has been handed over.
func TestPagesDoNotShareMemory(t *testing.T) {
	for _, row := range []struct{ count, size int }{{2, 1}, {18, 100}, {2000, 100}, {90, 10_000}} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			withHub(t, func(h *hubTest) {
				h.fill("a", row.count, row.size)
				h.fill("b", row.count, row.size)
				read := func(method readMethod, topic string, meanwhile func()) (kept extension.Page) {
					mustSucceed(t, method(h.ctx, extension.ReadRequest{Topic: topic}, func(page extension.Page) error {
						meanwhile()
						h.expectFilled(page, topic, row.count, row.size)
						kept = page
						return nil
					}))
					return kept
				}
				connect := func() httpSession {
					_, s := h.connect()
					return httpSession{session: s}
				}
				others := func() {
					for range 4 {
						read(connect().ReadBorrowed, "b", func() { read(connect().ReadBorrowed, "b", func() {}) })
					}
				}
				for range 4 { // a slice that was recycled twice would now be lent twice
					read(connect().ReadBorrowed, "a", others)
				}
				owned := read(connect().Read, "a", others)
				others()
				h.expectFilled(owned, "a", row.count, row.size)
			})
		})
	}
}

func TestBorrowedPagesAreRecycledAndCharged(t *testing.T) {
	const count, size, reads = 60, 10_000, 100
	withHub(t, func(h *hubTest) {
		h.fill("a", count, size)
		_, s := h.connect()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range reads {
			mustSucceed(t, httpSession{session: s}.ReadBorrowed(h.ctx, extension.ReadRequest{Topic: "a"}, func(extension.Page) error {
				if held := h.g.Memory.Usage().InUseBytes; held < 1<<20 {
					t.Fatalf("a page in a buffer of 1 MiB holds %d bytes of request memory", held)
				}
				return nil
			}))
		}
		runtime.ReadMemStats(&after)
		// The race detector makes a sync.Pool drop a quarter of what it gets.
		if each := (after.TotalAlloc - before.TotalAlloc) / reads; each > 1<<20*2/3 {
			t.Errorf("a read allocates %d bytes", each)
		}
	})
}

// A batch without a visible record is fetched, and then the reader waits for the next.
func TestWaitingReaderHoldsNoLoan(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("a", 0, "skipped")
		h.g.calls.fetch.serve = func(ctx context.Context, request message[fetchRequest]) (message[fetchResult], error) {
			response, err := h.g.serveFetch(ctx, request)
			response.Body.Offset = 1 // hides the record
			return response, err
		}
		_, s := h.connect()
		loan := new(pageLoan)
		h.loops.Go(func() {
			_ = s.readWith(h.ctx, extension.ReadRequest{Topic: "a", Wait: time.Minute}, loan, func(extension.Page) error { return nil })
		})
		synctest.Wait()
		if loan.batches != nil {
			t.Errorf("the reader holds %d bytes", cap(loan.batches))
		}
	})
}
