package broker_test

import (
	"errors"
	"strings"
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/meta"
	"ringlog/record"
)

func TestStandaloneBrokerTakesLargeBatchesOnlyOnceFinalized(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	large := compressed(t, record.CodecLZ4, record.DecompressedBytesMax+16)
	p := startProduce(b, large)
	<-p.done
	if err := p.Parts[0].Err; !errors.Is(err, record.ErrDecompressedTooLarge) || !strings.Contains(err.Error(), "cluster upgrade finalize") {
		t.Fatalf("at level %d: %v", b.Image().Level(), err)
	}
	if err := b.FinalizeLevel(t.Context(), meta.LevelRecovery, false); err != nil {
		t.Fatal(err)
	}
	p = startProduce(b, large)
	<-p.done
	if err := p.Parts[0].Err; err != nil {
		t.Fatal(err)
	}
}
