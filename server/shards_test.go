package server

import "testing"

func TestDefaultShards(t *testing.T) {
	for _, test := range []struct {
		cores           int
		memory, journal int64
		want            int
	}{
		{1, 4 << 30, 0, 1}, {4, 4 << 30, 0, 1}, {6, 4 << 30, 0, 2}, {16, 4 << 30, -1, 4},
		{64, 64 << 20, 0, 1}, {64, 4 << 30, 0, 8}, {64, 4 << 30, 512 << 20, 2}, {512, 1 << 40, 0, 64},
	} {
		if got := newBudget(test.memory, test.memory/4).defaultShards(test.cores, test.journal); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}
