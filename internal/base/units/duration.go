package units

import (
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"
)

const day = 24 * time.Hour

var (
	periods = []struct {
		length time.Duration
		names  string
	}{
		{time.Nanosecond, "ns nanosecond nanoseconds"},
		{time.Microsecond, "us µs μs usec microsecond microseconds"},
		{time.Millisecond, "ms msec msecs millis millisecond milliseconds"},
		{time.Second, "s sec secs second seconds"},
		{time.Minute, "m min mins minute minutes"},
		{time.Hour, "h hr hrs hour hours"},
		{day, "d day days"},
		{7 * day, "w wk wks week weeks"},
		{365 * day, "y yr yrs year years"},
	}
	// periodName is a term's unit and what may separate it from the next term.
	periodName = regexp.MustCompile(`^(\pL*)(?:,? and |, | )?`)
	// isoDuration is ISO 8601 without months, as Java prints a Duration.
	isoDuration = regexp.MustCompile(`^P(\d+W)?(\d+D)?(?:T(\d+H)?(\d+M)?([\d.]+S)?)?$`)
)

func (r reader) period(name string) (time.Duration, error) {
	lower := strings.ToLower(name)
	switch {
	case name == "M":
		return 0, r.ambiguous("M may mean minutes or months; write min, or days as in 30d")
	case lower == "mo", lower == "month", lower == "months":
		return 0, r.ambiguous("months differ in length; write days, as in 30d")
	}
	for _, period := range periods {
		if slices.Contains(strings.Fields(period.names), lower) {
			return period.length, nil
		}
	}
	return 0, r.invalid()
}

// nanoseconds adds up the terms of a duration.
func nanoseconds(text string) (reader, *big.Rat, error) {
	r, total := reader{text, "a duration with a unit, such as 100ms, 12h or 7d"}, new(big.Rat)
	rest := strings.TrimPrefix(normalize(text), "+")
	if match := isoDuration.FindStringSubmatch(rest); match != nil {
		rest = strings.ToLower(strings.Join(match[1:], ""))
	}
	for {
		q, err := r.scan(rest)
		switch {
		case err != nil:
			return r, nil, err
		case q.isBareZero() && total.Sign() == 0:
			return r, total, nil
		case strings.ContainsAny(rest[:1], "+-"), strings.Contains(q.digits, " "): // a space separates terms
			return r, nil, r.invalid()
		}
		match := periodName.FindStringSubmatch(q.unit)
		period, err := r.period(match[1])
		if err != nil {
			return r, nil, err
		}
		total.Add(total, q.scaled(int64(period), 1))
		if rest = q.unit[len(match[0]):]; rest == "" {
			return r, total, nil
		}
	}
}

// Duration parses a non-negative duration such as "500ms", "1h30m", "2 weeks" or "PT12H". Only zero
// needs no unit. A year has 365 days.
func Duration(text string) (time.Duration, error) {
	r, total, err := nanoseconds(text)
	if err != nil {
		return 0, err
	}
	whole, err := r.integer(total)
	return time.Duration(whole), err
}

// Seconds is Duration without the range and resolution of time.Duration.
func Seconds(text string) (float64, error) {
	r, total, err := nanoseconds(text)
	if err != nil {
		return 0, err
	}
	return r.float(total.Quo(total, big.NewRat(int64(time.Second), 1)))
}
