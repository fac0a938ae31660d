package nativewire

const (
	// ReadUncommitted is the Isolation that stops at the high watermark.
	ReadUncommitted = 0
	// ReadCommitted is the Isolation that stops at the last stable offset and lists aborted transactions.
	ReadCommitted = 1
	// TransactionCoordinator is the FindCoordinator.Type of a transactional ID.
	TransactionCoordinator = 1
)

// Transaction identifies the current transaction of a producer.
type Transaction struct {
	TransactionalID string
	Producer        Producer
}

func (m *Transaction) fields(c *Codec) {
	c.str(&m.TransactionalID)
	m.Producer.fields(c)
}

// TxnCommit is a Commit that takes effect with its transaction.
type TxnCommit struct {
	Transaction
	Offsets GroupOffsets
}

func (m *TxnCommit) fields(c *Codec) {
	m.Transaction.fields(c)
	m.Offsets.fields(c)
}

// UnknownTransactionalID ends the message of an EndTxn that fails with CodeProducerFenced although no producer has the ID.
const UnknownTransactionalID = "unknown transactional id"

// EndTxn ends a transaction. The response is the Producer of the next one.
type EndTxn struct {
	Transaction
	Commit uint8 // 1 commits, 0 aborts
}

func (m *EndTxn) fields(c *Codec) {
	m.Transaction.fields(c)
	c.u8(&m.Commit)
}
