package units

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	// settingPeriods and countedThings are the last words of the names of durations and counts.
	settingPeriods = map[string]time.Duration{"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute, "hours": time.Hour}
	countedThings  = []string{"connections", "messages", "partitions", "records", "requests"}
)

// Setting converts a value with a unit to the plain number that a Kafka-style setting takes. The
// name gives the target unit: retention.ms=7d is 604800000 and log.retention.hours=7d is 168.
// Other values are returned unchanged, for the setting's own validation.
func Setting(name, value string) (string, error) {
	if !numeral.MatchString(value) || value[0] == '-' || strings.Trim(value, "+0123456789") == "" {
		return value, nil
	}
	var number int64
	var err error
	switch last := name[strings.LastIndexByte(name, '.')+1:]; {
	case strings.HasSuffix(name, ".bytes.per.second"), strings.HasSuffix(name, ".throttled.rate"):
		if _, err := strconv.ParseFloat(value, 64); err == nil && strings.HasSuffix(name, "io.max.bytes.per.second") {
			return value, nil // a floating-point setting
		}
		number, err = BytesPerSecond(value)
	case strings.Contains(name, ".bytes"), strings.HasSuffix(name, ".buffer.size"):
		number, err = Bytes(value)
	case settingPeriods[last] != 0:
		number, err = wholePeriods(value, last)
	case slices.Contains(countedThings, last), strings.HasSuffix(name, ".connections.per.ip"):
		number, err = Count(value)
	default:
		return value, nil
	}
	return strconv.FormatInt(number, 10), err
}

func wholePeriods(value, period string) (int64, error) {
	if q, err := (reader{}).scan(value); err == nil && q.unit == "" {
		return Count(value)
	}
	duration, err := Duration(value)
	if err == nil && duration%settingPeriods[period] != 0 {
		err = fmt.Errorf("%q is not a whole number of %s", value, period)
	}
	return int64(duration / settingPeriods[period]), err
}
