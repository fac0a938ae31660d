package opstest

import (
	"errors"
	"os"
	"testing"
)

func TestOlderCopyOfADiskNeedsAcceptance(t *testing.T) {
	t.Parallel()
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			disk := dirs[1]
			swap := func(out, in string) {
				must(t, errors.Join(n.Stop(), os.Rename(disk, disk+out), os.Rename(disk+in, disk), n.Start(t.Context())))
			}
			s.run("topic create orders -p 1", "")
			s.run("disk move orders --to "+disk, "")
			s.fill("orders", 10, 1)
			must(t, errors.Join(n.Stop(), os.CopyFS(disk+".older", os.DirFS(disk)), n.Start(t.Context())))
			s.fill("orders", 10, 1)

			swap(".right", ".older")
			s.awaitRemedy("logs-withheld", "mount the right disk")
			swap(".older", ".right")
			s.eventually("cluster status", "is healthy")
			s.expectRecords("orders", 20)

			swap(".right", ".older")
			s.awaitRemedy("logs-withheld", "`ringlog disk accept "+disk+"`")
			_, err := s.exec(append(s.argv("")[:1], "disk", "accept", disk))
			must(t, err)
			for range 2 { // the acceptance lasts
				must(t, errors.Join(n.Stop(), n.Start(t.Context())))
				s.eventually("cluster status", "is healthy")
				s.expectRecords("orders", 10)
			}
		})
	}
}
