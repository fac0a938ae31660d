// Package units parses quantities as users write them in settings, flags, plans and workloads:
// counts, sizes, rates and durations. All share the number syntax in this file. A value with two
// plausible readings is rejected with an error that names both.
package units

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// textBytesMax bounds the arithmetic on a value.
const textBytesMax = 256

var (
	// numeral is digits with any separators, and an optional exponent.
	numeral = regexp.MustCompile(`^([-+]?)((?:\d|\.\d)(?:[._,']?\d| \d{3})*\.?)([eE][-+]?\d{1,3})? *`)
	plain   = regexp.MustCompile(`^[\d_]*\.?\d*$`)
	// grouped has one kind of thousands separator. A point must occur twice to count as one.
	grouped = regexp.MustCompile(`^[1-9]\d{0,2}(?:(?:(?:,\d{3})+|(?:'\d{3})+|(?: \d{3})+)(?:\.\d*)?|(?:\.\d{3}){2,})$`)
	// pointGroup is a decimal fraction in English, and thousands in much of Europe.
	pointGroup   = regexp.MustCompile(`^[1-9]\d{0,2}\.\d{3}$`)
	decimalComma = regexp.MustCompile(`^[\d.' ]+,\d+$`)
)

// quantity is a number and the text after it.
type quantity struct {
	number *big.Rat
	digits string // as written, with the exponent
	unit   string
}

// reader parses one text, and words its errors.
type reader struct{ text, expected string }

func (r reader) invalid() error { return fmt.Errorf("%q is not %s", r.text, r.expected) }

func (r reader) ambiguous(format string, arguments ...any) error {
	return fmt.Errorf("%q is ambiguous: %s", r.text, fmt.Sprintf(format, arguments...))
}

// normalize replaces the spaces, minus signs and apostrophes of word processors.
func normalize(text string) string {
	return strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		switch {
		case r == '−':
			return '-'
		case r == '’':
			return '\''
		case unicode.Is(unicode.Cf, r):
			return -1
		}
		return r
	}, text)), " ")
}

// scan splits text into its leading number and the rest.
func (r reader) scan(text string) (quantity, error) {
	text = normalize(text)
	if whole, err := strconv.ParseInt(text, 0, 64); err == nil && strings.ContainsAny(text, "xXoObB") {
		return quantity{number: big.NewRat(whole, 1)}, nil
	}
	match := numeral.FindStringSubmatch(text)
	if match == nil || len(text) > textBytesMax {
		return quantity{}, r.invalid()
	}
	sign, digits, exponent := match[1], match[2], match[3]
	separators := "_,' "
	switch {
	case plain.MatchString(digits):
	case grouped.MatchString(digits):
		if strings.Count(digits, ".") > 1 {
			separators = "."
		}
	case decimalComma.MatchString(digits):
		return quantity{}, fmt.Errorf("%q has a decimal comma: write %s, since a comma only separates thousands",
			r.text, strings.Replace(without(digits, ".' "), ",", ".", 1))
	default:
		return quantity{}, r.invalid()
	}
	number, ok := new(big.Rat).SetString(sign + without(digits, separators) + exponent)
	if !ok {
		return quantity{}, r.invalid()
	}
	return quantity{number, digits + exponent, text[len(match[0]):]}, nil
}

func without(text, characters string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(characters, r) }), "")
}

// checkPoint rejects "200.000" for a quantity that is often in the thousands. Before a prefix,
// three decimals are usual, as in 1.024k, unless all are zero.
func (r reader) checkPoint(q quantity, hasPrefix bool) error {
	if !pointGroup.MatchString(q.digits) || hasPrefix && !q.number.IsInt() {
		return nil
	}
	decimal := q.digits + "0"
	if q.number.IsInt() {
		decimal, _, _ = strings.Cut(q.digits, ".")
	}
	return r.ambiguous("the point may separate thousands or decimals; write %s or %s", without(q.digits, "."), decimal)
}

// scaled returns the number times numerator over denominator.
func (q quantity) scaled(numerator, denominator int64) *big.Rat {
	return new(big.Rat).Mul(q.number, big.NewRat(numerator, denominator))
}

func (q quantity) isBareZero() bool { return q.unit == "" && q.number.Sign() == 0 }

func (r reader) float(value *big.Rat) (float64, error) {
	if nearest, _ := value.Float64(); !math.IsInf(nearest, 0) {
		return nearest, nil
	}
	return 0, fmt.Errorf("%q is too large", r.text)
}

// integer rounds towards zero.
func (r reader) integer(value *big.Rat) (int64, error) {
	if whole := new(big.Int).Quo(value.Num(), value.Denom()); whole.IsInt64() {
		return whole.Int64(), nil
	}
	return 0, fmt.Errorf("%q is too large", r.text)
}
