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
