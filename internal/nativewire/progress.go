package nativewire

// KindProgress requests progress reports on a connection. The reports are empty frames of this kind with the ID 0.
const KindProgress Kind = 34

// Progress states after how much silence the client gives up the connection.
type Progress struct{ TimeoutMillis int32 }

func (m *Progress) fields(c *Codec) { c.i32(&m.TimeoutMillis) }
