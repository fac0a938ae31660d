package kafka

import "testing"

func TestWithheldFetchReportsAPauseThatHasEnded(t *testing.T) {
	c := fetchCall{session: new(session)}
	if millis := c.throttleMillis(); millis != 0 {
		t.Errorf("a served fetch reports %d ms", millis)
	}
	c.withheld = true
	if millis := c.throttleMillis(); millis != 1 {
		t.Errorf("a withheld fetch reports %d ms", millis)
	}
}
