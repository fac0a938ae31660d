package store

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"ringlog/test/kit/testenv"
)

// modelLog has a record for every offset, also for those below its start.
type modelLog struct {
	start   int64
	records []string
}

func TestStoreBehavesLikeSlices(t *testing.T) {
	t.Parallel()
	root := testenv.TempRoot()
	rapid.Check(t, func(t *rapid.T) {
		ctx := t.Context()
		dir, err := os.MkdirTemp(root, "store-")
		must(t, err)
		defer os.RemoveAll(dir)
		var s *Store
		open := func(t *rapid.T) {
			options := quiet
			options.PortableIO = rapid.Bool().Draw(t, "portable")
			s, err = Open(ctx, dir, options)
			must(t, err)
		}
		open(t)
		defer func() { _ = s.Close() }()

		models, serial := map[string]*modelLog{}, 0
		pick := func(t *rapid.T) (string, *Log, *modelLog) {
			name := rapid.SampledFrom([]string{"a", "a", "a", "b"}).Draw(t, "log")
			l, err := s.CreateLog(ctx, name)
			must(t, err)
			if models[name] == nil {
				models[name] = &modelLog{}
			}
			return name, l, models[name]
		}
		drawRecords := func(t *rapid.T, m *modelLog) (offset int64, records [][]byte) {
			offset = int64(len(m.records))
			for _, bytes := range rapid.SliceOfN(rapid.SampledFrom([]int{0, 0, 100, 5000, 70_000}), 1, 5).Draw(t, "sizes") {
				serial++
				m.records = append(m.records, fmt.Sprint(serial, strings.Repeat("x", bytes)))
				records = append(records, []byte(m.records[len(m.records)-1]))
			}
			return offset, records
		}
		drawOffset := func(t *rapid.T, m *modelLog) int64 {
			return int64(len(m.records)) + 1 - rapid.Int64Range(0, int64(len(m.records))+2).Draw(t, "distance")
		}
		// expectRange checks that err is nil exactly if the offset is between first and the end.
		expectRange := func(t *rapid.T, err error, first, offset int64, m *modelLog) bool {
			valid := first <= offset && offset <= int64(len(m.records))
			if valid {
				must(t, err)
			} else {
				expectError(t, err, ErrOutOfRange)
			}
			return valid
		}
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				_, l, m := pick(t)
				want, records := drawRecords(t, m)
				if got, err := l.Append(ctx, records...); got != want || err != nil {
					t.Fatalf("offset %d, want %d: %v", got, want, err)
				}
			},
			"append at": func(t *rapid.T) {
				_, l, m := pick(t)
				offset := max(drawOffset(t, m), 0)
				if offset != int64(len(m.records)) {
					expectError(t, l.AppendAt(ctx, offset, []byte("conflict")), ErrConflict)
				}
				offset, records := drawRecords(t, m)
				must(t, l.AppendAt(ctx, offset, records...))
			},
			"reset": func(t *rapid.T) {
				_, l, m := pick(t)
				m.start = rapid.SampledFrom([]int64{0, m.start, max(drawOffset(t, m), 0), int64(len(m.records)) + 5}).Draw(t, "offset")
				m.records = make([]string, m.start)
				must(t, l.Reset(ctx, m.start))
			},
			"get": func(t *rapid.T) {
				_, l, m := pick(t)
				offset := drawOffset(t, m)
				if r, err := l.Get(ctx, offset); offset < m.start || offset >= int64(len(m.records)) {
					expectError(t, err, ErrOutOfRange)
				} else if err != nil || r.Offset != offset || string(r.Value) != m.records[offset] {
					t.Fatalf("offset %d has %.8q, want %.8q: %v", offset, r.Value, m.records[offset], err)
				}
			},
			"repair": func(t *rapid.T) {
				name, l, m := pick(t)
				if rapid.Bool().Draw(t, "shorten") {
					must(t, errorOf(l.Append(ctx, []byte("record lost"), []byte("with this one"))))
					must(t, errors.Join(s.Close(), shortenLastRecord(l, "record lost")))
					open(t)
				}
				if end, err := s.Repair(ctx, name); end != int64(len(m.records)) || err != nil {
					t.Fatalf("the log ends at %d, want %d: %v", end, len(m.records), err)
				}
			},
			"pipeline": func(t *rapid.T) {
				_, l, m := pick(t)
				pipeline, pending := l.Pipeline(), map[int64]*Pending{}
				for range 3 {
					offset, records := drawRecords(t, m)
					pending[offset], err = pipeline.Append(ctx, records...)
					must(t, err)
					clear(records[0])
				}
				for want, p := range pending {
					if got, err := p.Wait(ctx); got != want || err != nil {
						t.Fatalf("offset %d, want %d: %v", got, want, err)
					}
				}
			},
			"trim": func(t *rapid.T) {
				_, l, m := pick(t)
				if offset := drawOffset(t, m); expectRange(t, l.TrimFront(ctx, offset), -1, offset, m) {
					m.start = max(m.start, offset)
				}
			},
			"truncate": func(t *rapid.T) {
				_, l, m := pick(t)
				if offset := drawOffset(t, m); expectRange(t, l.Truncate(ctx, offset), m.start, offset, m) {
					m.records = m.records[:offset]
				}
			},
			"read": func(t *rapid.T) {
				_, l, m := pick(t)
				offset := drawOffset(t, m)
				if got, err := collect(l.Read(ctx, offset)); expectRange(t, err, m.start, offset, m) && !slices.Equal(got, m.records[offset:]) {
					t.Fatalf("from %d: %.8q, want %.8q", offset, got, m.records[offset:])
				}
			},
			"reopen or delete": func(t *rapid.T) {
				if name, _, _ := pick(t); rapid.IntRange(0, 3).Draw(t, "choice") == 3 {
					must(t, s.DeleteLog(ctx, name))
					delete(models, name)
				} else {
					must(t, s.Close())
					open(t)
				}
			},
			"": func(t *rapid.T) {
				names, err := s.ListLogs()
				if err != nil || !slices.Equal(names, slices.Sorted(maps.Keys(models))) {
					t.Fatalf("the logs are %q: %v", names, err)
				}
				for name, m := range models {
					l, err := s.OpenLog(name)
					must(t, err)
					expectWords(t, l, m.start, strings.Join(m.records[m.start:], " "))
				}
			},
		})
	})
}
