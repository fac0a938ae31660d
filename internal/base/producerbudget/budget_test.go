package producerbudget

import (
	"log/slog"
	"testing"

	"ringlog/internal/base/limits"
)

func TestLimitIsReachedOnlyIfATableEvicts(t *testing.T) {
	for _, c := range []struct {
		tables, size int
		want         limits.Level
	}{
		{2000, 300, limits.Normal},
		{2000, 900, limits.Near},
		{2000, 1024, limits.Reached},
		{10, 1000, limits.Normal},
		{10, 45_000, limits.Near},
		{10, 53_000, limits.Reached},
	} {
		b := New(1<<19, slog.New(slog.DiscardHandler))
		for range c.tables {
			b.Resize(0, c.size)
		}
		if got, evicts := b.Use().Level(), !b.MayGrow(c.size+1); got != c.want || evicts != (got == limits.Reached) {
			t.Errorf("%+v: level %d, evicts %t", c, got, evicts)
		}
	}
}
