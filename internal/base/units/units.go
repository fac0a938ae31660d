// Package units parses sizes and durations as users write them in flags and configuration files.
package units

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

var byteUnits = map[string]int64{
	"": 1, "b": 1,
	"k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "kb": 1e3,
	"m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20, "mb": 1e6,
	"g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "gb": 1e9,
	"t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40, "tb": 1e12,
}

const day = 24 * time.Hour

var timeUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

// term matches a number and its unit at the start of a text.
var term = regexp.MustCompile(`^\s*(\d*\.?\d+)\s*(\pL*)\s*`)

// Bytes parses a size such as "4096", "512Mi", "1.5GiB" or "10 GB". KB to TB are decimal; K, Ki
// and KiB to TiB are binary.
func Bytes(text string) (int64, error) {
	if match := term.FindStringSubmatch(text); match != nil && match[0] == text {
		unit := byteUnits[strings.ToLower(match[2])]
		// "1.000" without a unit is more likely a thousand than one byte.
		if size, ok := scale(match[1], unit); ok && (unit > 1 || !strings.Contains(text, ".")) {
			return size, nil
		}
	}
	return 0, fmt.Errorf("%q is not a number of bytes, such as 512MiB or 2GiB", text)
}

// Duration parses a non-negative duration such as "500ms", "1h30m", "7d" or "2 weeks". Only zero
// needs no unit. "M" is rejected because it may mean months.
func Duration(text string) (time.Duration, error) {
	if strings.TrimSpace(text) == "0" {
		return 0, nil
	}
	var total int64
	for rest := text; ; {
		match := term.FindStringSubmatch(rest)
		if match == nil || match[2] == "M" {
			break
		}
		part, ok := scale(match[1], int64(timeUnits[strings.ToLower(match[2])]))
		if total += part; !ok || total < 0 {
			break
		}
		if rest = rest[len(match[0]):]; rest == "" {
			return time.Duration(total), nil
		}
	}
	return 0, fmt.Errorf("%q is not a duration, such as 10s, 12h or 7d", text)
}

// scale multiplies a decimal number by a unit, rounding down. It fails on overflow and for unit 0.
func scale(number string, unit int64) (int64, bool) {
	value, ok := new(big.Rat).SetString(number)
	if !ok || unit == 0 {
		return 0, false
	}
	value.Mul(value, big.NewRat(unit, 1))
	whole := new(big.Int).Quo(value.Num(), value.Denom())
	return whole.Int64(), whole.IsInt64()
}
