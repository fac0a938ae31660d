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

// openWallClock sets s.wallMillis.
func (s *Server) openWallClock() error {
	if s.wallMillis = s.config.nowMillis; s.wallMillis != nil {
		return nil
	}
	clock, err := wallclock.Open(s.config.clockFile, s.config.Logger)
	if err != nil {
		return err
	}
	s.wallMillis = clock.NowMillis
	go clock.Follow(s.stopping)
	return nil
}
