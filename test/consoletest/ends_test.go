package consoletest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPagesCoverEveryCommittedRecord(t *testing.T) {
	t.Parallel()
	b, s := startBrowser(t), startStandalone(t, "transaction.state.log.num.partitions=1")
	s.shell("ringlog topic create orders --partitions 1; ringlog topic create table --set cleanup.policy=compact --partitions 1")
	s.shell("echo order-1 | ringlog produce orders")
	sink, err := kgo.NewClient(kgo.SeedBrokers(s.Address), kgo.TransactionalID("sink"), kgo.TransactionTimeout(10*time.Minute))
	must(t, err)
	defer sink.Close()
	must(t, sink.BeginTransaction())
	must(t, sink.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("other")}).FirstErr())
	s.shell("(echo order-2; echo order-3) | ringlog produce orders")

	b.open(s.ui("topics")) // a search must start on the console itself
	b.visit(s.ui("records?topic=orders&q=order-3"), `open transaction "sink" at offset 1`, "No match so far")
	b.visit(s.ui("records?topic=orders&q=order-"), `open transaction "sink"`, "1 found")
	b.await("!" + showing([]string{"complete"}))
	b.value(`void fetch(document.querySelector("a[href*=records-export]").href).then(r => r.text()).then(text => { window.exported = text; })`)
	must(t, sink.EndTransaction(t.Context(), kgo.TryCommit))
	b.expect("complete", "3 found")
	b.await(`[...document.querySelectorAll("#rows .value")].map(cell => cell.textContent.trim()).join() === "order-3,order-2,order-1"`)
	b.await(`window.exported?.match(/order-/g).length === 3`)

	s.shell("echo order-4 | ringlog produce orders; ringlog group reset billing --topic orders --to 4 --execute") // at the marker
	b.visit(s.ui("reset-offsets?group=billing&shift=%2B1"), "and 1 skipped")
	b.await(`document.querySelector("[name=offsets]").value === "orders:0:6"`)

	for i := range 100 {
		s.kafka.Produce(t.Context(), &kgo.Record{Topic: "table", Key: fmt.Append(nil, i%5)}, nil)
	}
	must(t, s.kafka.Flush(t.Context()))
	b.visit(s.ui("topics"), "100 offsets")
	b.visit(s.ui("topic?topic=table"), "100 offsets, compacted")
	b.visit(s.ui("topic?topic=orders"), "up to 6 records")
	b.visit(s.ui("planner?rate=50k&record_bytes=1000&retention=7d"), "each storing")
}

func TestLastRecordsCountBackFromTheEndBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	for outcome, want := range map[kgo.TransactionEndTry]string{kgo.TryCommit: "r-open,r-4,r-5", kgo.TryAbort: "r-3,r-4,r-5"} {
		b, s := startBrowser(t), startStandalone(t, "transaction.state.log.num.partitions=1")
		s.shell("ringlog topic create orders --partitions 1; seq -f r-%g 3 | ringlog produce orders")
		sink, err := kgo.NewClient(kgo.SeedBrokers(s.Address), kgo.TransactionalID("sink"), kgo.TransactionTimeout(10*time.Minute))
		must(t, err)
		defer sink.Close()
		must(t, sink.BeginTransaction())
		must(t, sink.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("r-open")}).FirstErr())
		s.shell("seq -f r-%g 4 5 | ringlog produce orders")

		const shown = `[...document.querySelectorAll("#rows .value")].map(cell => cell.textContent.trim()).join() === `
		b.open(s.ui("topics")) // a search must start on the console itself
		b.visit(s.ui("records?topic=orders&from=-2&tail=true"), "live")
		b.await(shown + `"r-2,r-3"`) // as in ringlog consume without an end
		b.visit(s.ui("records?topic=orders&from=-3"), `open transaction "sink"`)
		b.await(shown + `""`)
		b.value(`void fetch(document.querySelector("a[href*=records-export]").href).then(r => r.text()).then(text => { window.exported = text; })`)

		// A step of a search keeps its end, although the log grows while it waits.
		var step struct{ Data struct{ Next string } }
		search := "http://" + s.AdminAddress + "/v1/console/records?topic=orders&from=-3&q=r-"
		_, text := send(t, http.MethodGet, search)
		must(t, json.Unmarshal([]byte(text), &step))
		_, waited := send(t, http.MethodGet, search+"&cursor="+step.Data.Next)
		if !strings.Contains(waited, `"next":"`+step.Data.Next+`"`) || !strings.Contains(waited, `"records":[]`) {
			t.Errorf("the search does not wait: %s", waited)
		}
		must(t, sink.EndTransaction(t.Context(), outcome))
		b.await(shown + quoted(want))
		b.await(`window.exported?.match(/r-\w+/g).join() === ` + quoted(want))
		s.shell("echo r-6 | ringlog produce orders")
		_, text = send(t, http.MethodGet, search+"&cursor="+step.Data.Next)
		var last struct {
			Data struct {
				Records []struct{ Offset int64 }
				Next    string
			}
		}
		must(t, json.Unmarshal([]byte(text), &last))
		if found := last.Data.Records; len(found) != 3 || found[2].Offset != 5 || last.Data.Next != "" {
			t.Errorf("want the three records up to offset 5: %s", text)
		}
	}
}

func TestPositionsOutsideTheLogAreShown(t *testing.T) {
	t.Parallel()
	b, s := startBrowser(t), startStandalone(t)
	s.shell("ringlog topic create orders --partitions 1; seq 10 | ringlog produce orders; ringlog topic trim orders --partition 0 --to 6 --yes")

	const notice = "Offset 2 is before the start of partition 0, which begins at offset 6"
	b.open(s.ui("topics")) // a search must start on the console itself
	b.visit(s.ui("records?topic=orders&from=2"), notice)
	b.visit(s.ui("records?topic=orders&from=2&q=9"), notice, "1 found")
	b.value(`void fetch(document.querySelector("a[href*=records-export]").href).then(r => { window.deleted = r.headers.get("Ringlog-Deleted-Offsets"); })`)
	b.await(`window.deleted === "4"`)
	b.visit(s.ui("records?topic=orders&from=start&cursor=2"), notice)
	for _, from := range []string{"", "6", "start", "-100", "1h"} {
		b.visit(s.ui("records?topic=orders&from="+from), "0 · 6")
		b.await("!" + showing([]string{"before the start"}))
	}

	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 11, -1)
	must(t, kadm.NewClient(s.kafka).CommitAllOffsets(t.Context(), "billing", offsets))
	b.visit(s.ui("group?group=billing"), "past the end", "move it back into the log")
}
