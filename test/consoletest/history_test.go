package consoletest

import (
	"fmt"
	"slices"
)

// plotted is a point of the overview's history. Every broker adds the size of its disk to it.
type plotted struct {
	At        string
	DiskBytes int64 `json:"disk_bytes"`
}

func (s *site) awaitHistory(node int, what string, check func([]plotted) bool) {
	s.t.Helper()
	awaitSlowly(s.t, what, func() error {
		var overview struct{ History []plotted }
		if err := s.get(node, "overview?window=10m", &overview); err != nil || !check(overview.History) {
			return fmt.Errorf("%+v, %v", overview, err)
		}
		return nil
	})
}

// earlyPoint returns the first point of all brokers, once later ones show that it has been copied.
func (s *site) earlyPoint() (early plotted) {
	s.awaitHistory(0, "three points", func(points []plotted) bool {
		first := slices.IndexFunc(points, func(p plotted) bool { return p.DiskBytes >= points[len(points)-1].DiskBytes })
		if first >= 0 {
			early = points[first]
		}
		return len(points) >= first+3
	})
	return early
}

func (s *site) expectPoint(node int, point plotted) {
	s.t.Helper()
	s.awaitHistory(node, fmt.Sprintf("the point %+v", point), func(points []plotted) bool { return slices.Contains(points, point) })
}
