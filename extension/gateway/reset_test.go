package gateway

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"testing"

	"ringlog/broker/brokertest"
)

func TestConsoleOfAPeerCanResetOffsets(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, "t", 2, nil)
	g := New(Options{Broker: b, Logger: slog.New(slog.DiscardHandler)})
	defer g.Close()
	if _, err := g.Local().Committed(t.Context(), "g", "t"); err != nil { // loads the coordinator
		t.Fatal(err)
	}
	for _, row := range [][2]string{{"t", `""`}, {"gone", `"topic gone was deleted"`}} {
		body := fmt.Appendf(nil, `{"Group":%q,"Offsets":[{"Topic":%q,"Partition":1,"Offset":7}]}`, base64.StdEncoding.EncodeToString([]byte("g")), row[0])
		if got, err := b.Peers().Serve(t.Context(), 2, "view.console.commit", body); err != nil || string(got) != row[1] {
			t.Errorf("%s: %s, %v", body, got, err)
		}
	}
	if got, err := g.Local().Committed(t.Context(), "g", "t"); err != nil || fmt.Sprint(got) != "[{1 7}]" {
		t.Errorf("committed %v, %v", got, err)
	}
}
