// Package seek parses the positions in a topic that the command line and the console accept.
package seek

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/units"
)

// Kind says how a position was named.
type Kind int

// The kinds of position.
const (
	Beginning Kind = iota
	End
	Offset // Number is an offset
	Last   // Number records before the end
	Time   // the first record not older than At
	Never  // beyond any record to come
)

// Position is a place in every partition of a topic.
type Position struct {
	Kind   Kind
	Number int64
	At     time.Time
}

// Parse reads start, end, an offset, -N, a duration before now, a date or time, or @ and an epoch time.
func Parse(text string, now time.Time) (Position, error) {
	switch text {
	case "start", "beginning", "earliest", "oldest":
		return Position{Kind: Beginning}, nil
	case "end", "latest", "newest":
		return Position{Kind: End}, nil
	}
	if number, err := strconv.ParseInt(text, 10, 64); err == nil {
		if number < 0 {
			return Position{Kind: Last, Number: -number}, nil
		}
		return Position{Kind: Offset, Number: number}, nil
	}
	if ago, err := units.Duration(strings.TrimPrefix(text, "-")); err == nil {
		return Position{Kind: Time, At: now.Add(-ago)}, nil
	}
	if at, ok := ParseDate(strings.TrimPrefix(text, "@")); ok {
		return Position{Kind: Time, At: at}, nil
	}
	if epoch, err := strconv.ParseInt(strings.TrimPrefix(text, "@"), 10, 64); err == nil && epoch >= 0 && epoch < 1e13 {
		if IsEpochSeconds(epoch) {
			epoch *= 1000
		}
		return Position{Kind: Time, At: time.UnixMilli(epoch)}, nil
	}
	return Position{}, fmt.Errorf("%q is not start, end, an offset, -N, a duration such as 7d, or a time such as 2026-05-01T12:00:00Z", text)
}

// clockSkewMax is how far a time may be ahead and still count as now, because it may come from another machine's clock.
const clockSkewMax = time.Minute

// InFuture reports whether p is a time that has not come, and so stands for the end of the log. The usual cause is a
// local time without a zone.
func (p Position) InFuture(now time.Time) bool {
	return p.Kind == Time && p.At.After(now.Add(clockSkewMax))
}

// Offset places p in a log from start to end, in which At lies at byTime. The result may be outside the log.
func (p Position) Offset(start, end, byTime int64) int64 {
	switch p.Kind {
	case Beginning:
		return start
	case End:
		return end
	case Offset:
		return p.Number
	case Last:
		return max(start, end-p.Number)
	case Time:
		return byTime
	}
	return math.MaxInt64
}

// LikelyTime returns the time that an offset would stand for, if it looks like epoch milliseconds.
func (p Position) LikelyTime() (text string, likely bool) {
	return time.UnixMilli(p.Number).UTC().Format(time.RFC3339Nano), p.Kind == Offset && IsEpochSeconds(p.Number/1000)
}

// IsEpochSeconds reports whether number has ten digits, as Unix times from 2001 to 2286 do.
func IsEpochSeconds(number int64) bool { return number >= 1e9 && number < 1e10 }

// ParseDate reads an ISO 8601 date or time. Without a zone it is UTC, as in Kafka's tools.
func ParseDate(text string) (time.Time, bool) {
	text = strings.Replace(text, " ", "T", 1)
	for _, clock := range []string{"T15:04:05", "T15:04", ""} {
		for _, zone := range []string{"Z07:00", "", "Z0700", "Z07"} {
			if at, err := time.Parse(time.DateOnly+clock+zone, text); err == nil && (clock != "" || zone == "") {
				return at, true
			}
		}
	}
	return time.Time{}, false
}
