package costtest

// The layout of the segment that is added to the binary.
const (
	segmentAt = 0x4000_0000

	handlerAt    = segmentAt // a copy of the code in handler_linux_amd64.s
	handlerBytes = 512
	dispatchAt   = handlerAt + handlerBytes // chooses between that and Go's signal handler

	breakpointsAt  = segmentAt + 4096 // their addresses, 4 bytes each
	breakpointsMax = 1 << 15
	detoursAt      = breakpointsAt + 4*breakpointsMax // for each, the replaced instruction and a jump back
	detourBytes    = 32

	hitCountAt = detoursAt + detourBytes*breakpointsMax
	hitsAt     = hitCountAt + 8
	hitsMax    = 1 << 19

	registerCount = 16
	callersMax    = 7
)

// hit is what the handler records.
type hit struct {
	registers [registerCount]uint64 // in the order of Linux's sigcontext
	pc        uint64
	callers   [callersMax]uint64 // return addresses, up to the first 0
}

func handlerCode() *[handlerBytes]byte
