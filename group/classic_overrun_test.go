package group

import (
	"fmt"
	"strings"
	"testing"
)

// librdkafka gives no reason when it exceeds max.poll.interval.ms, which is a minute here.
func TestSilentOverrunsAreToldFromRestarts(t *testing.T) {
	for _, c := range []struct{ name, join, then, want string }{
		{"back on its connection", "", "pass 60500; leave a from=1; pass 9000; join a as= from=1", "[{poll overrun 1}]"},
		{"restarted", "", "pass 60500; leave a from=1; join a as= from=2", "[]"},
		{"unsubscribed early", "", "pass 30000; leave a from=1; join a as= from=1", "[]"},
		{"gave another reason", "", "pass 60500; leave a from=1 reason=unsubscribed; join a as= from=1", "[]"},
		{"gave this reason", "", "pass 60500; leave a from=1 reason=(poll timeout); join a as= from=1", "[{poll overrun 1}]"},
		{"static, back within its session", "instance=x", "pass 70000; join a as= instance=x from=1", "[{poll overrun 1}]"},
		{"static, back after its session", "instance=x", "pass 100000; join a as= instance=x from=1", "[{poll overrun 1}]"},
		{"static, restarted", "instance=x", "pass 70000; join a as= instance=x from=2", "[]"},
		{"static, crashed", "instance=x", "pass 100000; join a as= instance=x from=2", "[{session timeout 1}]"},
	} {
		s := &story{t: t}
		s.begin(nil)
		for line := range strings.SplitSeq("join a v=3 session=90000 from=1 "+c.join+"; pass 3000; sync a assign=(a:p0) "+c.join+"; "+c.then, "; ") {
			s.do(strings.TrimSpace(line))
		}
		if got := fmt.Sprint(s.machine.group("g").describeActivity(s.now).LostLastHour); got != c.want {
			t.Errorf("%s: lost %s, want %s", c.name, got, c.want)
		}
	}
}

// A member that overruns at every poll never completes a window of its pace. The overrun itself is the measurement.
func TestAnOverrunMeasuresTheClient(t *testing.T) {
	for commitAfter, want := range map[int64]int64{5000: 100_000_000, 0: 0} { // at once, it commits the poll before
		s := &story{t: t}
		s.begin(nil)
		for _, line := range []string{"join a v=3 session=90000 from=1", "pass 3000", "sync a assign=(a:p0)"} {
			s.do(line)
		}
		s.pass(commitAfter)
		s.machine.group("g").noteCommit(call{nowMillis: s.now}, s.client("a").id, 800)
		s.pass(60_000 - commitAfter)
		for _, line := range []string{"leave a from=1", "pass 20000", "join a as= from=1"} {
			s.do(line)
		}
		if got := s.machine.group("g").describeActivity(s.now).RecordNanos; got != want {
			t.Errorf("with a commit after %d ms: %d ns per record, want %d", commitAfter, got, want)
		}
	}
}
