package nativewire

import "encoding/binary"

// KindExchange is the kind of Exchange. Brokers up to 0.9.0 respond to it with CodeUnsupported.
const KindExchange Kind = 50

// UnconfirmedMax is how many Accepts a connection may have sent without receiving their Confirmation.
const UnconfirmedMax = 8192

// ExchangeMode says what an Exchange does after it has applied its Accepts.
type ExchangeMode uint8

// Modes of Exchange.
const (
	// ModeLock locks records, as Acquire does.
	ModeLock ExchangeMode = iota
	// ModeWatch waits like Acquire, but locks nothing.
	ModeWatch
	// ModeConfirm waits until all earlier Accepts can be confirmed. It does not end the wait of another request.
	ModeConfirm
)

// Exchange accepts finished records and asks for new ones, in one round trip. The response does not wait until the
// Accepts are durable. This or a later response confirms them.
type Exchange struct {
	Acquire
	Mode ExchangeMode
	// Ticket identifies the Accepts in their Confirmation.
	Ticket  uint32
	Accepts []Accepts
}

func (m *Exchange) fields(c *Codec) {
	m.Acquire.fields(c)
	integer(c, &m.Mode, 1)
	integer(c, &m.Ticket, 4)
	list(c, &m.Accepts, 24, nested[*Accepts])
}

// Accepts accepts records of one partition, all or none.
type Accepts struct {
	Partition Partition
	Ranges    []Range // ascending
}

func (m *Accepts) fields(c *Codec) {
	m.Partition.fields(c)
	list(c, &m.Ranges, 16, nested[*Range])
}

// Range is an inclusive range of offsets.
type Range struct{ First, Last int64 }

func (m *Range) fields(c *Codec) {
	c.i64(&m.First)
	c.i64(&m.Last)
}

// Exchanged is the response to Exchange.
type Exchanged struct {
	Acquired
	Offered       uint8 // 1: the watch has found records
	Confirmations []Confirmation
}

func (m *Exchanged) fields(c *Codec) {
	m.Acquired.fields(c)
	c.u8(&m.Offered)
	list(c, &m.Confirmations, 8, nested[*Confirmation])
}

// Confirmation has a code for each Accepts of an Exchange. With code 0 they are durable.
type Confirmation struct {
	Ticket uint32
	Codes  []Code
}

func (m *Confirmation) fields(c *Codec) {
	integer(c, &m.Ticket, 4)
	list(c, &m.Codes, 2, (*Codec).code)
}

// HasDeliveries reports whether a frame is a response to Acquire or Exchange that has a Delivery.
func HasDeliveries(h Header, body []byte) bool {
	return (h.Kind == KindAcquire || h.Kind == KindExchange) && h.Code == 0 && len(body) >= 8 && binary.BigEndian.Uint32(body[4:]) > 0
}
