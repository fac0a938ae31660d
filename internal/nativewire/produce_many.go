package nativewire

// KindProduceMany is Produce for several partitions. Brokers up to release 0.8.0 respond with CodeUnsupported.
const KindProduceMany Kind = 38

// ProduceManyBatchesMax is how many batches one ProduceMany may have.
const ProduceManyBatchesMax = 128

// ProduceMany appends batches together, so that they join a transaction in one step and share an fsync.
type ProduceMany struct {
	Acks            int16
	TransactionalID string
	Batches         []PartitionBatch
}

func (m *ProduceMany) fields(c *Codec) {
	c.i16(&m.Acks)
	c.str(&m.TransactionalID)
	list(c, &m.Batches, 24, nested[*PartitionBatch])
}

// PartitionBatch is one batch of a ProduceMany.
type PartitionBatch struct {
	Partition Partition
	Batch     []byte
}

func (m *PartitionBatch) fields(c *Codec) {
	m.Partition.fields(c)
	size := uint32(len(m.Batch))
	integer(c, &size, 4)
	if c.decoding {
		m.Batch = c.take(int(min(size, FrameBytesMax)))
	} else {
		c.buf = append(c.buf, m.Batch...)
	}
}

// ProducedMany is the response to ProduceMany. It has one result per batch, in the order of the request.
type ProducedMany struct{ Results []BatchResult }

func (m *ProducedMany) fields(c *Codec) { list(c, &m.Results, 20, nested[*BatchResult]) }

// BatchResult is the outcome of one batch. Produced is valid if Code is zero.
type BatchResult struct {
	Code     Code
	Message  string
	Produced Produced
}

func (m *BatchResult) fields(c *Codec) {
	c.code(&m.Code)
	c.str(&m.Message)
	m.Produced.fields(c)
}
