package units

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

var (
	// dataUnit is a prefix, bits or bytes, and a period, each optional.
	dataUnit = regexp.MustCompile(`(?i)^(?:(kilo|mega|giga|tera|peta|[kmgtp])(i)?|(kibi|mebi|gibi|tebi|pebi))? ?` +
		`(bytes?|bits?|b)?(?:(ps)| ?(?:/|per ) ?(\pL+))?$`)
	// ethernet names a link standard, as in 10GbE, 10 GigE or 10GBASE-T. These always count bits.
	ethernet = regexp.MustCompile(`(?i)^(?:g(?:b?e|ige?|base(?:-\w+)?)|(?:g|gb|gig|gbit|gigabit) ethernet)$`)
)

// amount is a quantity of data, or of data per period.
type amount struct {
	quantity
	power  int           // of the prefix: 1 for k, 2 for M
	binary bool          // the prefix is Ki, Mi and so on
	symbol string        // "b" or "B" as written, "bit", "byte" or none
	period time.Duration // 0 for a size
}

func (r reader) amount() (a amount, err error) {
	if a.quantity, err = r.scan(r.text); err != nil {
		return a, err
	}
	if ethernet.MatchString(a.unit) {
		a.unit = "Gbit/s"
	}
	match := dataUnit.FindStringSubmatch(a.unit)
	if match == nil || a.number.Sign() < 0 {
		return a, r.invalid()
	}
	if prefix := strings.ToLower(match[1] + match[3]); prefix != "" {
		a.power, a.binary = 1+strings.IndexByte("kmgtp", prefix[0]), match[2]+match[3] != ""
	}
	if a.symbol = match[4]; len(a.symbol) > 1 {
		a.symbol = strings.TrimSuffix(strings.ToLower(a.symbol), "s")
	}
	if match[5] != "" {
		a.period = time.Second
	} else if match[6] != "" {
		a.period, err = r.period(match[6])
	}
	return a, err
}

// value applies the prefix and the period. A prefix alone, as in 16G, is binary, as for the JVM.
func (a amount) value() *big.Rat {
	base, factor := int64(1000), int64(1)
	if a.binary || a.symbol == "" {
		base = 1024
	}
	for range a.power {
		factor *= base
	}
	value := a.scaled(factor, 1)
	if a.period != 0 {
		value.Mul(value, big.NewRat(int64(time.Second), int64(a.period)))
	}
	return value
}

// hasBitSymbol reports a small b that stands out from a capital prefix, as in Gb.
func (a amount) hasBitSymbol() bool { return a.symbol == "b" && a.unit != strings.ToLower(a.unit) }

// isCapitalized reports a rate such as MBPS, whose B says nothing about bits or bytes.
func (a amount) isCapitalized() bool {
	return a.symbol == "B" && a.period != 0 && a.unit == strings.ToUpper(a.unit)
}

func (r reader) bitsOrBytes(a amount) error {
	prefix, period := []string{"", "k", "M", "G", "T", "P"}[a.power], ""
	if a.period != 0 {
		period = "/s"
	}
	return r.ambiguous("%s may mean bits or bytes; write %sbit%s or %[2]sB%[3]s", a.unit, prefix, period)
}

// wholeBytes rounds down only after a prefix: 1.5 bytes is a mistake, 1.1KiB is not.
func (r reader) wholeBytes(a amount) (int64, error) {
	if a.power == 0 {
		if err := r.checkPoint(a.quantity, false); err != nil {
			return 0, err
		}
		if !a.number.IsInt() {
			return 0, fmt.Errorf("%q is not a whole number of bytes; is a unit missing?", r.text)
		}
	}
	value := a.value()
	if a.symbol == "bit" {
		value.Quo(value, big.NewRat(8, 1))
	}
	return r.integer(value)
}

func (r reader) size() (amount, error) {
	a, err := r.amount()
	if err == nil && (a.period != 0 || a.symbol == "bit") {
		err = r.invalid()
	}
	return a, err
}

// Bytes parses a size such as "4096", "512Mi", "1.5GiB" or "10 GB", in any case. KB to PB are
// decimal; K, Ki and KiB to PiB are binary.
func Bytes(text string) (int64, error) {
	r := reader{text, "a number of bytes, such as 512MiB or 2GiB"}
	a, err := r.size()
	if err != nil {
		return 0, err
	}
	return r.wholeBytes(a)
}

// Size is Bytes for estimates, which may be fractional. It also rejects "8Gb" and "4.000GB",
// which existing configuration files may contain and Bytes must therefore accept.
func Size(text string) (float64, error) {
	r := reader{text, "a size in bytes such as 1000, 8TB or 64GiB"}
	a, err := r.size()
	switch {
	case err != nil:
		return 0, err
	case a.hasBitSymbol():
		return 0, r.ambiguous("a small b means bits, but this is a size in bytes; write a capital B")
	}
	if err := r.checkPoint(a.quantity, a.power > 0); err != nil {
		return 0, err
	}
	return r.float(a.value())
}

// BytesPerSecond parses a limit that is defined in bytes per second, so that the period is
// optional: "1048576", "50MiB", "10MB/s" or "100Mbit/s".
func BytesPerSecond(text string) (int64, error) {
	r := reader{text, "a number of bytes per second, such as 50MiB or 10MB/s"}
	a, err := r.amount()
	switch {
	case err != nil:
		return 0, err
	case a.symbol == "b" && strings.HasSuffix(a.unit, "ps"):
		a.symbol = "bit"
	case a.period != 0 && a.hasBitSymbol(), a.isCapitalized() && strings.HasSuffix(a.unit, "PS"):
		return 0, r.bitsOrBytes(a)
	}
	return r.wholeBytes(a)
}

// LinkSpeed parses the speed of a network link, such as "10Gbps", "10G", "25GbE" or "125MB/s",
// and returns bits per second.
func LinkSpeed(text string) (float64, error) {
	r := reader{text, "a rate with a unit, such as 10Gbps or 125MB/s"}
	a, err := r.amount()
	if err != nil {
		return 0, err
	}
	if a.symbol == "b" || a.symbol == "" && a.power > 0 && !a.binary {
		a.symbol = "bit"
	}
	if a.symbol == "B" && a.period == 0 {
		a.period = time.Second
		return 0, r.bitsOrBytes(a)
	}
	return r.bitsPerSecond(a)
}

// Throughput parses the speed of a disk or transfer, such as "500MB/s" or "4Gbps", and returns
// bytes per second.
func Throughput(text string) (float64, error) {
	r := reader{text, "a rate with a unit, such as 500MB/s"}
	a, err := r.amount()
	switch {
	case err != nil:
		return 0, err
	case a.symbol == "b" && a.period != 0 && (a.hasBitSymbol() || strings.HasSuffix(a.unit, "ps")):
		a.symbol = "bit"
	case a.symbol == "b":
		a.period = time.Second
		return 0, r.bitsOrBytes(a)
	}
	bits, err := r.bitsPerSecond(a)
	return bits / 8, err
}

func (r reader) bitsPerSecond(a amount) (float64, error) {
	switch {
	case a.isBareZero():
		return 0, nil
	case a.symbol == "":
		return 0, r.invalid()
	case a.isCapitalized():
		return 0, r.bitsOrBytes(a)
	}
	if err := r.checkPoint(a.quantity, a.power > 0); err != nil {
		return 0, err
	}
	value := a.value()
	if a.symbol != "bit" {
		value.Mul(value, big.NewRat(8, 1))
	}
	return r.float(value)
}
