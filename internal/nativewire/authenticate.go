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

// Both kinds get a Session as their response. Brokers up to release 0.9.0 respond with CodeUnsupported.
const (
	// KindSession asks about the connection's own session, with an empty body.
	KindSession Kind = 44
	// KindRenewSession is a RenewSession.
	KindRenewSession Kind = 45
)

// Session says how long a connection's SASL session still lasts. It is zero if that does not expire.
type Session struct {
	RemainingMillis int64
	Key             [16]byte // random
}

func (m *Session) fields(c *Codec) {
	c.i64(&m.RemainingMillis)
	c.id(&m.Key)
}

// RenewSession gives the login of its connection to another one of the same principal.
type RenewSession struct{ Key [16]byte }

func (m *RenewSession) fields(c *Codec) { c.id(&m.Key) }
