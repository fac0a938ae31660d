package gateway

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/internal/base/apistats"
	"ringlog/record"
)

func TestConsoleOfRelease6d14751CanProduce(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	topic := brokertest.CreateTopic(t, b, "t", 1, map[string]string{"max.message.bytes": "200"})
	defer New(Options{Broker: b, Stats: new(apistats.Recorder), Logger: slog.New(slog.DiscardHandler)}).Close()
	id, _ := json.Marshal([16]byte(topic.ID))
	for _, row := range []struct {
		partition, bytes int
		want             string
	}{
		{0, 1, `{"Offset":0,"Invalid":""}`}, {0, 1, `{"Offset":1,"Invalid":""}`}, {0, 200, `{"Offset":0,"Invalid":"broker: `}, {1, 1, "error: unavailable"},
	} {
		var builder record.Builder
		builder.Reset(record.BuilderOptions{})
		builder.Append(b.Now(), nil, make([]byte, row.bytes))
		batch, _ := builder.Build()
		encoded, _ := json.Marshal([]byte(batch))
		got, err := b.Peers().Serve(t.Context(), 2, "view.console.produce", fmt.Appendf(nil, `{"Topic":%s,"Partition":%d,"Batch":%s}`, id, row.partition, encoded))
		if err != nil {
			got = fmt.Append(nil, "error: ", err)
		}
		if !strings.HasPrefix(string(got), row.want) {
			t.Errorf("%+v: got %s", row, got)
		}
	}
}
