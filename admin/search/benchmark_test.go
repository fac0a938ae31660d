package search

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"ringlog/record"
)

// benchmarkOrders returns varied records of about a size, and their mean size.
func benchmarkOrders(size int, words []string) (records []Record, mean int64) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func() string { return words[random.IntN(len(words))] }
	for i := range 1024 {
		text := fmt.Sprintf(`{"id":%d,"customer":{"name":"%s","vip":false},"items":[`, random.Int64(), word())
		for len(text) < size-80 {
			text += fmt.Sprintf(`{"sku":"A-%d","count":%d,"title":"%s %s"},`, random.IntN(1e5), random.IntN(20), word(), word())
		}
		text = fmt.Sprintf(`%s],"total":%.2f,"state":"paid"}`, strings.TrimSuffix(text, ","), random.Float64()*500)
		records = append(records, Record{Key: fmt.Appendf(nil, "order-%d", i), Value: []byte(text), Headers: []record.Header{{Key: []byte("source"), Value: []byte("web")}}})
		mean += int64(len(text))
	}
	return records, mean / int64(len(records))
}

func cpuSeconds(b *testing.B) float64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

// BenchmarkMatch runs queries that match nothing. MB/cpu-s includes garbage collection, and suits a busy machine.
func BenchmarkMatch(b *testing.B) {
	for _, q := range []struct {
		name string
		Query
	}{
		{"text", Query{Text: "refunded"}},
		{"phrase", Query{Text: `"name": "Ärger"`}},
		{"digits", Query{Text: "4711081542"}},
		{"field", Query{Expression: `value.state == "refunded"`}},
		{"three", Query{Expression: `value.total > 10 && headers.source == "web" && value.customer.name.startsWith("Z")`}},
		{"missing", Query{Expression: `value.refund.total > 10`}},
		{"regex", Query{Expression: `value.customer.name.matches("(?i)^z.*a$")`}},
		{"exists", Query{Expression: `value.items.exists(i, i.sku == "B-1")`}},
	} {
		for _, words := range [][]string{
			{"ascii", "Garden chair", "Lamp", "Extension cord"},
			{"escaped", `M\u00fchlweg`, `12\" pan\n`, `Gift \ud83c\udf81`},
			{"unicode", "Mühlweg", "Настольная", "東京都港区"},
		} {
			for _, size := range []int{200, 1000} {
				b.Run(fmt.Sprintf("%s/%s/%d", q.name, words[0], size), func(b *testing.B) {
					records, mean := benchmarkOrders(size, words)
					m, err := Compile(q.Query, nil)
					if err != nil {
						b.Fatal(err)
					}
					b.SetBytes(mean)
					b.ReportAllocs()
					ctx, start := b.Context(), cpuSeconds(b)
					for i := 0; b.Loop(); i++ {
						if matched, err := m.Match(ctx, records[i%len(records)]); matched || err != nil {
							b.Fatal(matched, err)
						}
					}
					b.ReportMetric(float64(mean)*float64(b.N)/1e6/(cpuSeconds(b)-start), "MB/cpu-s")
				})
			}
		}
	}
}
