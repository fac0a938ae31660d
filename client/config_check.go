package client

// Checks of single settings. Each error names the field and its value, and the caller adds ErrInvalidRequest.

import (
	"fmt"
	"time"
)

// checkTimeout accepts zero, which selects the default. A value below a millisecond is a number without a unit.
func checkTimeout(field string, timeout time.Duration) error {
	if timeout > 0 && timeout < time.Millisecond {
		return fmt.Errorf("%s is %v, which is below a millisecond; a time.Duration needs a unit, such as time.Second", field, timeout)
	}
	return checkNotNegative(field, timeout)
}

func checkNotNegative[T int | time.Duration](field string, value T) error {
	if value < 0 {
		return fmt.Errorf("%s is %v, and cannot be negative", field, value)
	}
	return nil
}

func checkAtMost[T int | time.Duration](field string, value, limit T) error {
	if value > limit {
		return fmt.Errorf("%s is %v, and the limit is %v", field, value, limit)
	}
	return checkNotNegative(field, value)
}

func checkLength(field, value string, bytesMax int) error {
	if len(value) > bytesMax {
		return fmt.Errorf("%s has %d bytes, and the limit is %d", field, len(value), bytesMax)
	}
	return nil
}
