package stages

import (
	"testing"
	"time"
)

func TestTotalsSurviveDrain(t *testing.T) {
	var r Recorder
	r.add(Total, time.Second, 2)
	r.Drain()
	r.add(Total, time.Second, 1)
	if requests, seconds := r.Totals(); requests != 3 || seconds[Total] != 3 {
		t.Errorf("got %d requests and %v seconds", requests, seconds[Total])
	}
}
