package units

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

var (
	multiples = map[string]int64{"": 1, "k": 1e3, "thousand": 1e3, "m": 1e6, "million": 1e6, "g": 1e9, "billion": 1e9}
	// rateUnit is a multiple, what is counted and a period, each optional.
	rateUnit = regexp.MustCompile(`(?i)^(k|m|g|thousand|million|billion)? ?` +
		`(?:[rmeqt]ps|hz|(?:(?:msg|message|rec|record|event|req|request|op)s?)? ?(?:(?:/|per ) ?(\pL+))?)$`)
)

// Count parses an integer such as "-1", "12", "50k" or "1,000,000". Multiples are decimal.
func Count(text string) (int64, error) {
	r := reader{text, "an integer"}
	q, err := r.scan(text)
	if err != nil {
		return 0, err
	}
	multiple := multiples[strings.ToLower(q.unit)]
	if err := r.checkPoint(q, multiple != 1); err != nil {
		return 0, err
	}
	if value := q.scaled(multiple, 1); multiple != 0 && value.IsInt() {
		return r.integer(value)
	}
	return 0, r.invalid()
}

// Number parses a plain number or a factor, such as "1.5", "2k", "3x" or "4:1".
func Number(text string) (float64, error) {
	r := reader{text, "a number"}
	q, err := r.scan(strings.TrimLeft(text, "x×"))
	if err != nil {
		return 0, err
	}
	switch unit := strings.ToLower(q.unit); {
	case q.unit == "m":
		return 0, r.ambiguous("m may mean thousandths or millions; write the plain number")
	case unit == "x", unit == "×", unit == "times", without(unit, " ") == ":1":
		return r.float(q.number)
	case multiples[unit] != 0:
		return r.float(q.scaled(multiples[unit], 1))
	}
	return 0, r.invalid()
}

// Fraction parses a share such as "0.2" or "20%".
func Fraction(text string) (float64, error) {
	r := reader{text, "a fraction such as 0.2 or 20%"}
	q, err := r.scan(text)
	switch {
	case err != nil:
		return 0, err
	case q.unit == "%", strings.EqualFold(q.unit, "percent"):
		return r.float(q.scaled(1, 100))
	case q.unit != "":
		return 0, r.invalid()
	}
	value, err := r.float(q.number)
	if value > 1 {
		return 0, r.ambiguous("it may be a percentage or a factor; write %g%% or %g%%", value, 100*value)
	}
	return value, err
}

// Rate parses events per second, such as "50000", "50k msg/s" or "2G/day".
func Rate(text string) (float64, error) {
	r := reader{text, "a rate such as 50000, 1M/s or 2G/day"}
	q, err := r.scan(text)
	if err != nil {
		return 0, err
	}
	match := rateUnit.FindStringSubmatch(q.unit)
	if match == nil {
		if dataUnit.MatchString(q.unit) {
			return 0, fmt.Errorf("%q is an amount of data, but this rate counts records; divide it by the record size", text)
		}
		return 0, r.invalid()
	}
	period := time.Second
	if match[2] != "" {
		if period, err = r.period(match[2]); err != nil {
			return 0, err
		}
	}
	if err := r.checkPoint(q, match[1] != ""); err != nil {
		return 0, err
	}
	return r.float(q.scaled(multiples[strings.ToLower(match[1])]*int64(time.Second), int64(period)))
}

// Switch parses true or false, also written as yes, no, on or off.
func Switch(text string) (bool, error) {
	switch strings.ToLower(normalize(text)) {
	case "true", "t", "1", "yes", "on":
		return true, nil
	case "false", "f", "0", "no", "off":
		return false, nil
	}
	return false, reader{text, "true or false"}.invalid()
}

var (
	// zeroGroup is a comma that cannot end a list item, as in 20,000.
	zeroGroup = regexp.MustCompile(`\d,0\d`)
	// commaBeforeUnit is "2,5k": one value with a decimal comma, or two values.
	commaBeforeUnit = regexp.MustCompile(`(?:^|[ ,])[1-9]\d?,(?:[1-9]\d{0,2}|0\d?) ?[a-df-zA-DF-Z]`)
)

// List splits comma-separated quantities. "100,200" is two values and "20,000" is one.
func List(text string) ([]string, error) {
	r, text := reader{text: text}, normalize(text)
	if commaBeforeUnit.MatchString(text) {
		return nil, r.ambiguous("it may be a list, or have a decimal comma or a thousands separator; write decimals with a point, and a unit on each value of a list")
	}
	var items []string
	for part := range strings.SplitSeq(text, ", ") {
		if !zeroGroup.MatchString(part) {
			items = append(items, strings.Split(part, ",")...)
		} else if q, err := r.scan(part); err == nil && !strings.Contains(q.unit, ",") {
			items = append(items, part)
		} else {
			return nil, r.ambiguous("commas may separate thousands, decimals or values; write the numbers without commas")
		}
	}
	return items, nil
}
