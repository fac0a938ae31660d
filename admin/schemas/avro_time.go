package schemas

import (
	"regexp"
	"time"
)

// avroTime is a logical type that counts units since 1970, or since midnight.
type avroTime struct {
	layout string
	unit   time.Duration
}

const (
	clockLayout = "15:04:05.999999999"
	localLayout = "2006-01-02T" + clockLayout
	daySeconds  = 86400
)

var avroTimes = map[string]*avroTime{
	"date":                   {time.DateOnly, daySeconds * time.Second},
	"time-millis":            {clockLayout, time.Millisecond},
	"time-micros":            {clockLayout, time.Microsecond},
	"timestamp-millis":       {time.RFC3339Nano, time.Millisecond},
	"timestamp-micros":       {time.RFC3339Nano, time.Microsecond},
	"timestamp-nanos":        {time.RFC3339Nano, time.Nanosecond},
	"local-timestamp-millis": {localLayout, time.Millisecond},
	"local-timestamp-micros": {localLayout, time.Microsecond},
	"local-timestamp-nanos":  {localLayout, time.Nanosecond},
}

func (t *avroTime) instant(value int64) time.Time {
	if perSecond := int64(time.Second / t.unit); perSecond > 0 {
		return time.Unix(value/perSecond, value%perSecond*int64(t.unit)).UTC()
	}
	return time.Unix(value*daySeconds, 0).UTC()
}

// format fails for a value that the layout cannot express.
func (t *avroTime) format(value int64) (text string, ok bool) {
	at := t.instant(value)
	if t.layout == clockLayout {
		return at.Format(t.layout), value >= 0 && at.Unix() < daySeconds
	}
	return at.Format(t.layout), at.Year() >= 0 && at.Year() <= 9999
}

// belowNanosecond matches digits that time.Parse discards.
var belowNanosecond = regexp.MustCompile(`[.,]\d{9}0*[1-9]`)

func (t *avroTime) parse(n *node) (int64, error) {
	at, err := time.Parse(t.layout, n.text)
	if err != nil {
		return 0, n.expected("a time such as " + t.instant(0).Format(t.layout))
	}
	if t.layout == clockLayout {
		at = at.AddDate(1970, 0, 0)
	}
	value := at.Unix() / daySeconds
	if t.unit < time.Second {
		value = at.Unix()*int64(time.Second/t.unit) + int64(at.Nanosecond())/int64(t.unit)
	}
	if !t.instant(value).Equal(at) || belowNanosecond.MatchString(n.text) {
		return 0, n.errorf("%.50s cannot be stored in units of %s", n.text, t.unit)
	}
	return value, nil
}
