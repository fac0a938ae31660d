package nativewire

// Authenticate carries one SASL message in either direction. Mechanism is set in a client's first one only.
type Authenticate struct {
	Mechanism string
	Token     []byte
}

func (m *Authenticate) fields(c *Codec) {
	c.str(&m.Mechanism)
	c.rest(&m.Token)
}

// KindSession requests a Session, with an empty body. Brokers up to release 0.9.0 respond with CodeUnsupported.
const KindSession Kind = 44

// Session says how long the connection's SASL session still lasts.
type Session struct {
	RemainingMillis int64 // 0 if it does not expire
}

func (m *Session) fields(c *Codec) { c.i64(&m.RemainingMillis) }
