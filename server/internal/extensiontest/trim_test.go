package extensiontest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
)

func TestTrimToLatestKeepsAnOpenTransaction(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
	producer := f.kafka(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.TransactionTimeout(patience))
	check(producer.BeginTransaction())
	check(producer.ProduceSync(f.ctx, kgo.StringRecord("open")).FirstErr())
	if start := must(f.log.Trim(f.ctx, "t", 0, extension.Latest)); start != 1 {
		t.Errorf("the partition starts at %d, want 1", start)
	}
}
