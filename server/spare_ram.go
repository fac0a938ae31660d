package server

import (
	"cmp"
	"time"

	"ringlog/engine/readcache"
)

// spareRAMSetting is the name of Config.SpareRAMBytes as a setting.
const spareRAMSetting = "ringlog.spare.ram.bytes"

// openSpareRAM makes the cache for the RAM outside of the budget. The broker works without one.
func (s *Server) openSpareRAM(ramBytes int64) {
	bytes := cmp.Or(s.config.SpareRAMBytes, readcache.SpareBytes(ramBytes, s.config.MemoryBytes))
	if bytes <= 0 {
		return
	}
	began := time.Now()
	cache, err := readcache.New(readcache.Options{Bytes: bytes, Cores: availableCores, Now: func() time.Duration { return time.Since(began) }})
	if err != nil {
		s.config.Logger.Info("spare RAM will not cache records", "reason", err)
		return
	}
	s.pools.spare = cache
}
