package main

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestGroupCommitSharesOneWriteAndItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writers = 5
		for _, failure := range []error{nil, errors.New("write failed")} {
			var writes [][2]int // first index and number of records
			g := groupCommit{write: func(first uint64, records [][]byte) error {
				writes = append(writes, [2]int{int(first), len(records)})
				return failure
			}}
			// Hold back the first writer until the others wait. A mutex would not count as blocked for synctest.
			b, _ := g.join(nil)
			outcomes := make(chan error, writers)
			for range writers {
				go func() { outcomes <- g.append(nil) }()
			}
			synctest.Wait()
			if len(outcomes) > 0 {
				t.Fatal("an append returned before its write")
			}
			g.commit(b)
			for range writers {
				if err := <-outcomes; err != failure {
					t.Errorf("append returned %v, want %v", err, failure)
				}
			}
			want := [][2]int{{1, writers + 1}, {writers + 2, 1}}
			if g.append(nil) != nil {
				want[1][0] = 1 // a failed write uses no indexes
			}
			if !slices.Equal(writes, want) {
				t.Errorf("the writes were %v, want %v", writes, want)
			}
		}
	})
}
