package units

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Setting converts a value with a unit to the plain number that a Kafka-style setting takes. The
// name gives the target unit: retention.ms=7d is 604800000 and log.retention.hours=7d is 168.
// Other values are returned unchanged, for the setting's own validation.
func Setting(name, value string) (string, error) {
	if value == "" || !unicode.IsDigit(rune(value[0])) || !unicode.IsLetter(rune(value[len(value)-1])) {
		return value, nil
	}
	suffix := name[strings.LastIndexByte(name, '.')+1:]
	if strings.Contains(name, ".bytes") || strings.HasSuffix(name, ".buffer.size") {
		size, err := Bytes(value)
		return strconv.FormatInt(size, 10), err
	}
	unit := timeUnits[suffix]
	if unit < time.Millisecond {
		return value, nil
	}
	duration, err := Duration(value)
	if err == nil && duration%unit != 0 {
		err = fmt.Errorf("%q is not a whole number of %s", value, suffix)
	}
	return strconv.FormatInt(int64(duration/unit), 10), err
}
