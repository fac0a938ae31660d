package costtest

import (
	"fmt"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/arch/x86/x86asm"

	"ringlog/admin/drill/devcluster"
)

const cacheLineBytes = 64

// event is what a tracer counts.
type event struct {
	node int32
	kind kind
	pc   uint64
	line uint64 // the cache line that is written
}

// tracer sets the breakpoints of one instrumented broker, and reads its hits.
type tracer struct {
	t       *testing.T
	program *program
	node    int32
	memory  *os.File
}

const needsChildMemory = "cannot set breakpoints; this test runs where a process may write to /proc/PID/mem of its child"

func trace(t *testing.T, p *program, node *devcluster.Node) *tracer {
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", node.PID), os.O_RDWR, 0)
	if err == nil {
		t.Cleanup(func() { memory.Close() })
		_, err = memory.WriteAt(p.code(p.allocate)[:1], int64(p.allocate))
	}
	if err != nil {
		t.Log(err)
		t.Skip(needsChildMemory)
	}
	return &tracer{t, p, node.ID, memory}
}

// patch replaces single bytes of code, which is safe while it runs.
func (tr *tracer) patch(op byte, pcs ...uint64) {
	for _, pc := range pcs {
		if _, err := tr.memory.WriteAt([]byte{op}, int64(pc)); err != nil {
			tr.t.Fatalf("patching node %d: %v", tr.node, err)
		}
	}
}

func (tr *tracer) countAllocations() { tr.patch(opBreakpoint, tr.program.allocate) }

// disablePools makes sync.Pool drop everything. An object that passes from one lane to the next would look shared,
// although it has one owner at a time.
func (tr *tracer) disablePools() { tr.patch(opReturn, tr.program.poolPut) }

// countSynchronization ends countAllocations.
func (tr *tracer) countSynchronization() {
	p := tr.program
	tr.patch(p.code(p.allocate)[0], p.allocate)
	tr.patch(opBreakpoint, p.synchronizing...)
}

// setStripe sets what stripe.Current returns.
func (tr *tracer) setStripe(stripe int) {
	if at := tr.program.currentStripe; at != 0 {
		tr.patch(byte(stripe), at+1)
	}
}

// hostLoops lets the first shard run the event loops, as under light load. It ends disablePools.
func (tr *tracer) hostLoops() {
	p := tr.program
	tr.patch(p.code(p.offerLoop)[0], p.offerLoop)
	tr.patch(p.code(p.poolPut)[0], p.poolPut)
}

func (tr *tracer) reset() {
	_, err := tr.memory.WriteAt(make([]byte, 8), hitCountAt)
	must(tr.t, err)
}

// hits returns those since reset. The last ones may be incomplete.
func (tr *tracer) hits() []hit {
	var count [8]byte
	_, err := tr.memory.ReadAt(count[:], hitCountAt)
	must(tr.t, err)
	if little.Uint64(count[:]) > hitsMax {
		tr.t.Fatalf("node %d hit more than %d breakpoints; send fewer requests", tr.node, hitsMax)
	}
	hits := make([]hit, little.Uint64(count[:]))
	_, err = tr.memory.ReadAt(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(hits))), len(hits)*int(unsafe.Sizeof(hit{}))), hitsAt)
	must(tr.t, err)
	return hits
}

// count adds the events since reset to counts.
func (tr *tracer) count(counts map[event]int) {
	for _, h := range tr.hits() {
		b := tr.program.describe(h.pc)
		if b == nil || b.kind == kindIgnored {
			continue
		}
		e := event{node: tr.node, kind: b.kind, pc: h.pc}
		for i := 0; b.library && i < callersMax && h.callers[i] != 0; i++ {
			if call := h.callers[i] - 1; tr.program.ours(call) {
				e.pc = call
				break
			}
		}
		if b.kind != kindAllocation {
			e.line = h.address(&b.instruction) / cacheLineBytes
		}
		counts[e]++
	}
}

var savedRegisters = [registerCount]x86asm.Reg{
	x86asm.R8, x86asm.R9, x86asm.R10, x86asm.R11, x86asm.R12, x86asm.R13, x86asm.R14, x86asm.R15,
	x86asm.RDI, x86asm.RSI, x86asm.RBP, x86asm.RBX, x86asm.RDX, x86asm.RAX, x86asm.RCX, x86asm.RSP,
}

// address returns what an instruction writes to, or the first argument of a call.
func (h *hit) address(instruction *x86asm.Inst) uint64 {
	operand, inMemory := instruction.Args[0].(x86asm.Mem)
	if !inMemory {
		operand.Base = x86asm.RAX
	}
	address := uint64(int32(operand.Disp))
	if operand.Base == x86asm.RIP {
		return address + h.pc + uint64(instruction.Len)
	}
	for i, register := range savedRegisters {
		if register == operand.Base {
			address += h.registers[i]
		}
		if register == operand.Index {
			address += h.registers[i] * uint64(operand.Scale)
		}
	}
	return address
}
