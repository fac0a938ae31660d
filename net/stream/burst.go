package stream

// burstDebt lets a light connection receive a rare frame of up to firstBytes. A producer of small requests sends one when it
// starts and after each pause, and would otherwise pay for goroutines from then on.
// A large frame adds burstCost, and a small one takes off 1. Once it is over burstDebtMax, it stays there.
type burstDebt uint8

const (
	burstCost    burstDebt = 16
	burstDebtMax           = 8 * burstCost
)

// allows reports whether the connection stays light with a next frame of that size.
func (d burstDebt) allows(frameBytes int) bool {
	if frameBytes > smallFrameBytesMax {
		d += burstCost
	}
	return d <= burstDebtMax && frameBytes <= firstBytes
}

// note counts a whole frame.
func (d *burstDebt) note(frameBytes int) {
	switch {
	case !d.allows(frameBytes):
		*d = burstDebtMax + 1
	case frameBytes > smallFrameBytesMax:
		*d += burstCost
	case *d > 0:
		*d--
	}
}
