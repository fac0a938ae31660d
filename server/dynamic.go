package server

import (
	"context"
	"math"
	"strconv"
	"strings"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// intervalMax keeps deadlines from overflowing.
const intervalMax = 100 * 365 * 24 * time.Hour

// storageSettings are the dynamic settings that the engine currently uses.
type storageSettings struct {
	cleaning engine.CleanSettings
}

// applyStorageSettings passes the settings in image to the engine. Calls must not overlap.
func (s *Server) applyStorageSettings(image *meta.Image) {
	defaults := s.config.defaults.WithDynamic(image, s.config.nodeID)
	cleaning := cleanSettings(defaults)
	if cleaning == s.storage.cleaning {
		return
	}
	// A shard that a hung disk blocks takes the settings when it continues. Other errors mean that the engine has stopped.
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := s.engine.SetCleanSettings(ctx, cleaning); err == nil || ctx.Err() != nil {
		s.storage.cleaning = cleaning
	}
}

func cleanSettings(defaults *meta.Defaults) engine.CleanSettings {
	number := func(name string) float64 {
		key, _ := meta.BrokerConfigKey(name)
		value, _ := strconv.ParseFloat(strings.TrimSpace(defaults.DescribeBroker(key).Value), 64) // checked when it was set
		return value
	}
	// The cleaner shares its thread, so a backoff of 0 must not make it spin.
	backoff := min(max(number("log.cleaner.backoff.ms"), 1), float64(intervalMax.Milliseconds()))
	settings := engine.CleanSettings{
		Interval: time.Duration(backoff) * time.Millisecond,
		KeyBytes: int64(min(number("log.cleaner.dedupe.buffer.size"), 1<<62)),
	}
	if rate := number("log.cleaner.io.max.bytes.per.second"); rate < math.MaxInt64 {
		settings.BytesPerSecond = max(int64(rate), 1)
	}
	return settings
}
