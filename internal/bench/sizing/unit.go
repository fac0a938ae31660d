package sizing

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Unit is the base unit of a value.
type Unit string

// Values are held in these units; prefixes exist only in input and output.
const (
	Count     Unit = "count"
	Number    Unit = "number"
	Fraction  Unit = "fraction"
	Switch    Unit = "boolean"
	PerSecond Unit = "1/s"
	Bytes     Unit = "B"
	ByteRate  Unit = "B/s"
	BitRate   Unit = "bit/s"
	Seconds   Unit = "s"
	Dollars   Unit = "USD"
)

var (
	// A comma is accepted only as a thousands separator.
	quantity = regexp.MustCompile(`^([-+]?(?:[1-9]\d{0,2}(?:,\d{3})+|[\d_]*)(?:\.\d*)?(?:[eE][-+]?\d+)?)[\s\p{Zs}]*(.*)$`)
	dataUnit = regexp.MustCompile(`^((?i:[kmgtp]i?)?)(B|bit|b)(/s|ps|E)?$`)
	prefixes = map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "p": 1e15,
		"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "pi": 1 << 50}
	multiples = map[string]float64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9}
	periods   = map[string]float64{"us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1, "sec": 1, "second": 1, "seconds": 1,
		"m": 60, "min": 60, "minute": 60, "minutes": 60, "h": 3600, "hour": 3600, "hours": 3600,
		"d": 86400, "day": 86400, "days": 86400, "w": 604800, "week": 604800, "weeks": 604800,
		"y": 365 * 86400, "year": 365 * 86400, "years": 365 * 86400}
	expected = map[Unit]string{
		Count: "a whole number", Number: "a number", Dollars: "a price such as 0.02", Switch: "true or false",
		Fraction:  "a fraction such as 0.2 or 20%",
		PerSecond: "a rate such as 50000, 1M/s or 2G/day",
		Bytes:     "a size in bytes such as 1000, 8TB or 64GiB",
		ByteRate:  "a rate with a unit, such as 500MB/s",
		BitRate:   "a rate with a unit, such as 10Gbps or 125MB/s",
		Seconds:   "a duration with a unit, such as 100ms, 12h or 7d",
	}
)

// Parse converts text such as "10Gbps" to the unit. It rejects ambiguous text,
// such as a link speed without a unit or a size in bits.
func (u Unit) Parse(text string) (float64, error) {
	text = strings.TrimSpace(text)
	invalid := fmt.Errorf("%q is not %s", text, expected[u])
	switch u {
	case Switch:
		on, err := strconv.ParseBool(text)
		if err != nil {
			return 0, invalid
		} else if on {
			return 1, nil
		}
		return 0, nil
	case Seconds:
		if d, err := time.ParseDuration(text); err == nil {
			return d.Seconds(), nil
		}
	case Dollars:
		text = strings.TrimPrefix(text, "$")
	}
	parts := quantity.FindStringSubmatch(text)
	if parts == nil {
		return 0, invalid
	}
	number, err := strconv.ParseFloat(strings.NewReplacer(",", "", "_", "").Replace(parts[1]), 64)
	factor := u.factor(parts[2])
	bareZero := number == 0 && parts[2] == ""
	barePercent := u == Fraction && number > 1 && parts[2] == "" // 5 may mean 5% or 500%
	value := number * factor
	if err != nil || barePercent || factor == 0 && !bareZero || u == Count && value != math.Trunc(value) {
		return 0, invalid
	}
	return value, nil
}

// factor returns the multiplier of a suffix, or 0 if the unit has no such suffix.
func (u Unit) factor(suffix string) float64 {
	switch u {
	case Seconds:
		return periods[suffix]
	case Fraction:
		return map[string]float64{"": 1, "%": 0.01}[suffix]
	case Bytes, ByteRate, BitRate:
		return u.dataFactor(suffix)
	case PerSecond:
		if multiple, period, _ := strings.Cut(suffix, "/"); periods[period] > 0 {
			return multiples[multiple] / periods[period]
		}
	}
	return multiples[suffix]
}

func (u Unit) dataFactor(suffix string) float64 {
	if u == Bytes && suffix == "" {
		return 1
	}
	parts := dataUnit.FindStringSubmatch(suffix)
	if parts == nil {
		return 0
	}
	factor := prefixes[strings.ToLower(parts[1])]
	isRate := parts[3] != "" || parts[2] == "bit" // tc writes a rate as 1gbit
	isBits := parts[2] != "B"
	switch {
	case isRate == (u == Bytes), isBits && u == Bytes:
		return 0
	case u == ByteRate && strings.HasSuffix(suffix, "b/s") && suffix == strings.ToLower(suffix): // mb/s may mean MB/s
		return 0
	case isBits && u == ByteRate:
		return factor / 8
	case !isBits && u == BitRate:
		return factor * 8
	}
	return factor
}

// Format prints a value with decimal prefixes: 1 GB is 10^9 bytes.
func (u Unit) Format(value float64) string {
	if math.IsInf(value, 0) {
		if u == Seconds {
			return "never"
		}
		return "unlimited"
	}
	switch u {
	case Switch:
		return strconv.FormatBool(value != 0)
	case Fraction:
		return digits(100*value, 3) + "%"
	case PerSecond:
		return digits(value, 3) + "/s"
	case Dollars:
		return "$" + digits(value, 3)
	case Bytes, ByteRate:
		return withPrefix(value) + string(u)
	case BitRate:
		return withPrefix(value) + "bps"
	case Seconds:
		return formatSeconds(value)
	}
	return digits(value, 3)
}

func formatSeconds(value float64) string {
	switch {
	case value >= 86400:
		return digits(value/86400, 3) + " d"
	case value >= 3600:
		return digits(value/3600, 3) + " h"
	case value > 0 && value < 1:
		return digits(value*1000, 3) + " ms"
	}
	return digits(value, 3) + " s"
}

func withPrefix(value float64) string {
	names := []string{"", "k", "M", "G", "T", "P"}
	for ; value >= 1000 && len(names) > 1; names = names[1:] {
		value /= 1000
	}
	return digits(value, 5) + " " + names[0]
}

// digits rounds the fraction to so many significant digits and groups thousands.
func digits(value float64, significant float64) string {
	if value <= 0 {
		return strconv.FormatFloat(value, 'g', int(significant), 64)
	}
	scale := math.Pow(10, min(12, max(0, significant-1-math.Floor(math.Log10(value)))))
	text := strconv.FormatFloat(math.Round(value*scale)/scale, 'f', -1, 64)
	for i := strings.Index(text+".", ".") - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
