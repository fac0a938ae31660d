package opstest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/testenv"
)

func TestCommandsPrintWhatALoneLeaderServes(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createOn("t", 1, 2, 3)
	producer := s.client(kgo.DefaultProduceTopic("t"))
	must(t, producer.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr())
	s.Nodes[1].Kill()
	s.Nodes[2].Kill()
	s.Nodes = s.Nodes[:1]
	producer.Produce(t.Context(), kgo.StringRecord("uncommitted"), nil)
	s.eventually("topic describe t", "3 (unconfirmed)")

	const incomplete = "ringlog: topic \"t\" may have more records"
	var consumers sync.WaitGroup
	for flags, c := range map[string]struct {
		want  string
		fails bool
	}{
		"--until end": {"a\nb\nc\n" + incomplete, true},
		"--from -1 --until end --isolation read_committed": {"c\n" + incomplete, true},
		"--from 1h --until 0s":                             {"a\nb\nc\n" + incomplete, true},
		"--from 7":                                         {incomplete, true},
		"--until 2":                                        {"a\nb\n", false},
		"--count 1 --until end":                            {"a\n", false},
	} {
		consumers.Go(func() {
			if output, err := s.exec(append(s.argv("consume t"), strings.Fields(flags)...)); !strings.HasPrefix(output, c.want) || (err != nil) != c.fails {
				t.Errorf("consume %s: %v:\n%s", flags, err, output)
			}
		})
	}
	consumers.Wait()
	testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error {
		output, err := s.exec(append(s.argv("consume t --until end --protocol native --native-addr "+s.Nodes[0].Native), "--timeout", timeout.String()))
		if err == nil {
			t.Fatalf("native consume succeeded:\n%s", output)
		}
		if !strings.HasPrefix(output, "a\nb\nc\nringlog: ") {
			return fmt.Errorf("native consume: %v:\n%s", err, output)
		}
		return nil
	})
	s.fails(s.argv("topic trim t --to end --yes"), "OFFSET_NOT_AVAILABLE")
}
