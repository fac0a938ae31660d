package client

// Checks of single settings. Each error names the field and its value, and the caller adds ErrInvalidRequest.

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/units"
)

// checkTimeout accepts zero, which selects the default. A value below a millisecond is a number without a unit.
func checkTimeout(field string, timeout time.Duration) error {
	return cmp.Or(units.CheckUnit(field, timeout, time.Millisecond), checkNotNegative(field, timeout))
}

// checkAddress takes one entry of Config.Brokers. A malformed one would look like an outage.
func checkAddress(address string) error {
	if strings.Contains(address, "@") { // it is not repeated, since it may have a password
		return errors.New("Config.Brokers: an address takes no user or password")
	}
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil || strings.ContainsAny(address, ",/ \t\r\n\"'") {
		return fmt.Errorf("Config.Brokers has %.300q, which is not one host:port", address)
	}
	return nil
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
