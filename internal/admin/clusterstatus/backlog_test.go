package clusterstatus

import "testing"

func TestBrokerFarBehindIsUnhealthy(t *testing.T) {
	for backlog, healthy := range map[string]bool{
		`{"logs":999,"seconds":4}`: true, `{"logs":1000}`: false, `{"seconds":5}`: false, `not JSON`: true,
	} {
		s := Status{Brokers: []*Broker{{ID: 1, State: Up}, {ID: 2, State: Up}}}
		s.Brokers[1].readBacklog([]byte(backlog))
		if s.judge(); s.Healthy != healthy {
			t.Errorf("backlog %s: healthy %t, problems %q", backlog, s.Healthy, s.Problems)
		}
	}
}
