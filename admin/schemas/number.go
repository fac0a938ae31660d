package schemas

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"sync"
)

// The largest decimals that are shown as numbers.
const decimalBytesMax, scaleMax = 64, 200

// numberSyntax bounds the cost of exact arithmetic. Its groups are the integer, the fraction and the exponent.
// It is compiled at its first use, because it would slow the startup of every command.
var numberSyntax = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(-?\d{1,400})(?:\.(\d{1,400}))?(?:[eE]([-+]?\d{1,3}))?$`)
})

// rational returns nil unless text is a number.
func rational(text string) *big.Rat {
	if !numberSyntax().MatchString(text) {
		return nil
	}
	value, _ := new(big.Rat).SetString(text)
	return value
}

func (n *node) signed(bits int) (int64, error) {
	if exact := rational(n.text); exact != nil {
		if value, err := strconv.ParseInt(exact.RatString(), 10, bits); err == nil {
			return value, nil
		}
	}
	return 0, n.expected(fmt.Sprintf("a %d-bit integer", bits))
}

func (n *node) unsigned(bits int) (uint64, error) {
	if exact := rational(n.text); exact != nil {
		if value, err := strconv.ParseUint(exact.RatString(), 10, bits); err == nil {
			return value, nil
		}
	}
	return 0, n.expected(fmt.Sprintf("an unsigned %d-bit integer", bits))
}

// float accepts a number only if a reader can get the same digits back.
func (n *node) float(bits int) (float64, error) {
	value, err := strconv.ParseFloat(n.text, bits)
	switch {
	case n.text == "NaN":
		return math.Float64frombits(0x7ff8 << 48), nil // as in Java and C
	case slices.Contains([]string{"Infinity", "-Infinity", "+Inf", "-Inf"}, n.text):
		return value, nil
	case err != nil || n.kind != numberNode:
		return 0, n.expected(fmt.Sprintf("a %d-bit floating-point number", bits))
	}
	exact, shortest := rational(n.text), strconv.FormatFloat(value, 'g', -1, bits)
	for _, stored := range []*big.Rat{rational(shortest), rational(strconv.FormatFloat(value, 'g', -1, 64)), new(big.Rat).SetFloat64(value)} {
		if exact.Cmp(stored) == 0 {
			return value, nil
		}
	}
	return 0, n.errorf("%.40s would be rounded to %s", n.text, shortest)
}

func powerOfTen(exponent int) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil)
}

func digits(value *big.Int) int { return len(new(big.Int).Abs(value).String()) }

// formatDecimal prints a big-endian two's complement integer, divided by ten to the power of scale.
func formatDecimal(data []byte, scale int) (text string, ok bool) {
	if len(data) > decimalBytesMax || scale < -scaleMax || scale > scaleMax {
		return "", false
	}
	unscaled := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	if scale < 0 {
		return fmt.Sprintf("%de%d", unscaled, -scale), true
	}
	return new(big.Rat).SetFrac(unscaled, powerOfTen(scale)).FloatString(scale), true
}

// twosComplement returns the shortest encoding that has at least size bytes.
func twosComplement(value *big.Int, size int) []byte {
	if value.Sign() >= 0 {
		return value.FillBytes(make([]byte, max(size, value.BitLen()/8+1)))
	}
	data := twosComplement(new(big.Int).Not(value), size)
	for i := range data {
		data[i] = ^data[i]
	}
	return data
}
