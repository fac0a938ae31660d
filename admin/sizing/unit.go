package sizing

import (
	"math"
	"strconv"
	"strings"

	"ringlog/internal/base/units"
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

var parsers = map[Unit]func(string) (float64, error){
	Number: units.Number, Fraction: units.Fraction, PerSecond: units.Rate, Bytes: units.Size,
	ByteRate: units.Throughput, BitRate: units.LinkSpeed, Seconds: units.Seconds,
	Count: func(text string) (float64, error) {
		count, err := units.Count(text)
		return float64(count), err
	},
	Switch: func(text string) (float64, error) {
		if on, err := units.Switch(text); !on {
			return 0, err
		}
		return 1, nil
	},
	Dollars: func(text string) (float64, error) {
		return units.Number(strings.TrimSuffix(strings.Trim(text, "$ "), "USD"))
	},
}

// Parse converts text such as "10Gbps" to the unit.
func (u Unit) Parse(text string) (float64, error) { return parsers[u](text) }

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
