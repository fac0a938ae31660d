package server

import (
	"strings"

	"ringlog/internal/base/wallclock"
)

// clockFileOf returns the file that offsets the clock in tests, or "".
func clockFileOf(environment []string) (path string) {
	for _, entry := range environment {
		if value, found := strings.CutPrefix(entry, wallclock.Variable+"="); found {
			path = value
		}
	}
	return path
}

// openWallClock sets s.wall.
func (s *Server) openWallClock() (err error) {
	if s.wall, err = wallclock.Open(s.config.clockFile, s.config.Logger); err == nil {
		go s.wall.Follow(s.stopping)
	}
	return err
}
