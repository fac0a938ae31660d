package units

import (
	"fmt"
	"time"
)

// CheckUnit rejects a time.Duration of a Go API that is positive but below least. That is a number whose unit was
// forgotten, and which therefore counts nanoseconds.
func CheckUnit(field string, value, least time.Duration) error {
	if value > 0 && value < least {
		return fmt.Errorf("%s is %v, which is below %v; a time.Duration needs a unit, such as time.Second", field, value, least)
	}
	return nil
}
