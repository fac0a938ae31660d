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

func TestCodecWorkersFollowMemory(t *testing.T) {
	for memory, want := range map[int64]int{128 << 20: 4, 1 << 30: 8, 4 << 30: 32} {
		if got := codecWorkersMax(memory); got != want {
			t.Errorf("%d bytes: got %d workers, want %d", memory, got, want)
		}
	}
}
