package broker_test

import (
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/record"
)

func TestProduceAcceptsLargeBatches(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	large := compressed(t, record.CodecLZ4, record.DecompressedBytesMax+16)
	p := startProduce(b, large)
	<-p.done
	if err := p.Parts[0].Err; err != nil {
		t.Fatal(err)
	}
}
