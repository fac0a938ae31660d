package share

import (
	"math/bits"
	"reflect"
	"testing"
)

func TestPassedCountsEveryCombination(t *testing.T) {
	progressOf := func(finished uint) Progress {
		g := Progress{Next: int64(bits.Len(finished))}
		for offset := range g.Next {
			if finished>>offset&1 == 0 {
				g.Unfinished = append(g.Unfinished, Jobs{First: offset, Last: offset})
			}
		}
		p, err := g.Partition(-1)
		if err != nil {
			t.Fatal(err)
		}
		return p.Progress()
	}
	for a := range uint(64) {
		for b := range uint(64) {
			if got := progressOf(a).Passed(progressOf(b)); got != int64(bits.OnesCount(a&^b)) {
				t.Fatalf("%b has passed %d of %b", a, got, b)
			}
		}
	}
}

func TestImportedProgressFitsTheLogAndTheDeliveryLimit(t *testing.T) {
	g := Progress{Next: 20, Unfinished: []Jobs{{1, 1, 9, 77}, {8, 12, 1, 0}, {15, 15, 0, 0}}, Recent: []int64{9, 10}}
	want := Progress{Next: 10, Unfinished: []Jobs{{1, 1, 4, 77}, {8, 9, 1, 0}}, Recent: []int64{9}}
	if got := g.Within(10, 5); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, jobs := range [][]Jobs{{{-1, 1, 0, 0}}, {{2, 1, 0, 0}}, {{1, 5, 0, 0}}, {{1, 1, -1, 0}}, {{1, 2, 0, 0}, {2, 3, 0, 0}}} {
		if _, err := (Progress{Next: 5, Unfinished: jobs}).Partition(-1); err == nil {
			t.Errorf("%v is accepted", jobs)
		}
	}
}
