package costtest

import (
	"bytes"
	"debug/elf"
	"debug/gosym"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/arch/x86/x86asm"
)

// searched are the prefixes of the functions that get breakpoints. Decoding all libraries would take seconds.
var searched = []string{
	"ringlog/", "github.com/panjf2000/", "golang.org/x/sync/", "github.com/klauspost/compress/zstd.", "github.com/pierrec/",
	"sync.", "sync/", "internal/sync.", "internal/runtime/atomic.", "internal/poll.", "context.", "time.", "net.", "os.", "log/", "math/rand", "crypto/tls.",
}

// tools serve no requests.
var tools = []string{"ringlog/client", "ringlog/admin/doctor", "ringlog/admin/dump", "ringlog/perf", "ringlog/admin/", "ringlog/perf/", "ringlog/admin/drill"}

var channelFunctions = []string{"runtime.chansend", "runtime.chanrecv", "runtime.sellock"}

type kind string

const (
	kindLock       kind = "lock" // a mutex or a channel; a read lock counts twice
	kindAtomic     kind = "atomic"
	kindAllocation kind = "allocation"
	kindIgnored    kind = "ignored" // unlocking a mutex, or spinning on it
)

// program is the machine code of a binary, and where its breakpoints go.
type program struct {
	table *gosym.Table
	image []byte
	base  uint64 // the address of image

	synchronizing []uint64 // atomic writes, and the calls that lock a channel
	allocate      uint64
	poolPut       uint64
	runtimeLock   uint64
	currentStripe uint64 // 0 in older releases
	offerLoop     uint64 // 0 in older releases
	signalHandler uint64

	path        string                 // of the instrumented copy
	breakpoints map[uint64]*breakpoint // nil until one is hit
}

func loadProgram(binaryPath string) (*program, error) {
	image, err := os.ReadFile(binaryPath)
	if err != nil {
		return nil, err
	}
	file, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return nil, err
	}
	symbols, err := file.Symbols()
	if err != nil {
		return nil, err
	}
	text := file.Section(".text")
	p := &program{image: image, base: text.Addr - text.Offset}
	var goStart uint64
	for name, address := range map[string]*uint64{
		"runtime.text": &goStart, "runtime.sigtramp.abi0": &p.signalHandler,
		"runtime.mallocgc": &p.allocate, "runtime.lock2": &p.runtimeLock, "sync.(*Pool).Put": &p.poolPut,
	} {
		i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("%s has no symbol %s", binaryPath, name)
		}
		*address = symbols[i].Value
	}
	lines, err := file.Section(".gopclntab").Data()
	if err != nil {
		return nil, err
	}
	if p.table, err = gosym.NewTable(nil, gosym.NewLineTable(lines, goStart)); err != nil {
		return nil, err
	}
	for name, address := range map[string]*uint64{
		"internal/base/stripe.Current": &p.currentStripe, "net/loop.(*runner).endWindow": &p.offerLoop,
	} {
		if function := p.table.LookupFunc("ringlog/" + name); function != nil {
			*address = function.Entry
		}
	}
	for _, symbol := range symbols {
		if elf.ST_TYPE(symbol.Info) == elf.STT_FUNC {
			p.search(symbol)
		}
	}
	p.breakpoints = map[uint64]*breakpoint{p.allocate: nil}
	for _, pc := range p.synchronizing {
		p.breakpoints[pc] = nil
	}
	return p, nil
}

func (p *program) code(pc uint64) []byte { return p.image[pc-p.base:] }

// search finds the breakpoints in a function.
func (p *program) search(function elf.Symbol) {
	end := function.Value + function.Size
	channel := slices.Contains(channelFunctions, function.Name)
	if !channel && !hasPrefix(function.Name, searched) || hasPrefix(function.Name, tools) {
		return
	}
	// Decoding is slow, and no atomic write starts after the last byte that could be a LOCK prefix or an XCHG opcode.
	for !channel && end > function.Value && !slices.Contains([]byte{opLock, opExchangeByte, opExchange}, p.code(end - 1)[0]) {
		end--
	}
	for pc := function.Value; pc < end; {
		instruction := p.decode(pc)
		if instruction.Op == 0 {
			return // vector instructions in assembly functions
		}
		next := pc + uint64(instruction.Len)
		_, inMemory := instruction.Args[0].(x86asm.Mem)
		if channel && instruction.Op == x86asm.CALL && instruction.Args[0] == x86asm.Rel(p.runtimeLock-next) ||
			!channel && inMemory && (p.code(pc)[0] == opLock || instruction.Op == x86asm.XCHG) {
			p.synchronizing = append(p.synchronizing, pc)
		}
		pc = next
	}
}

// breakpoint is one that has been hit.
type breakpoint struct {
	instruction x86asm.Inst
	kind        kind
	library     bool // the site to report is one of the callers
}

func (p *program) decode(pc uint64) x86asm.Inst {
	instruction, _ := x86asm.Decode(p.code(pc), 64) // Op is 0 after an error
	return instruction
}

// describe returns the breakpoint at pc, or nil.
func (p *program) describe(pc uint64) *breakpoint {
	if b, set := p.breakpoints[pc]; b != nil || !set {
		return b
	}
	instruction := p.decode(pc)
	function := p.table.PCToFunc(pc)
	b := &breakpoint{instruction: instruction, kind: kindAtomic, library: !p.ours(pc)}
	// An inlined compare-and-swap can have the line of the caller, while the branch on its result keeps its own.
	mutex := p.inMutex(pc) || instruction.Op == x86asm.CMPXCHG && p.inMutex(p.nextBranch(pc))
	switch {
	case pc == p.allocate:
		b.kind = kindAllocation
	case mutex && (instruction.Op != x86asm.CMPXCHG || strings.HasSuffix(function.Name, "ockSlow")):
		b.kind = kindIgnored
	case mutex || instruction.Op == x86asm.CALL || strings.HasPrefix(p.source(pc, "/atomic/"), "sync/rwmutex.go"):
		b.kind = kindLock
	}
	p.breakpoints[pc] = b
	return b
}

func (p *program) inMutex(pc uint64) bool {
	file, _, _ := p.table.PCToLine(pc)
	return strings.HasSuffix(file, "sync/mutex.go")
}

// nextBranch returns the address of the first jump, call or return after pc.
func (p *program) nextBranch(pc uint64) uint64 {
	for {
		instruction := p.decode(pc)
		if _, relative := instruction.Args[0].(x86asm.Rel); relative || instruction.Op == x86asm.RET || instruction.Op == 0 {
			return pc
		}
		pc += uint64(instruction.Len)
	}
}

func (p *program) ours(pc uint64) bool {
	function := p.table.PCToFunc(pc)
	return function != nil && strings.HasPrefix(function.Name, "ringlog/")
}

// source returns the nearest source line at or before pc whose path does not contain inlined.
func (p *program) source(pc uint64, inlined string) string {
	for ; ; pc-- {
		file, line, function := p.table.PCToLine(pc)
		if !strings.Contains(file, inlined) || pc == function.Entry {
			return fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(file)), path.Base(file), line)
		}
	}
}

// site names the function and line of pc.
func (p *program) site(pc uint64) string {
	return strings.TrimPrefix(p.table.PCToFunc(pc).Name, "ringlog/") + " " + p.source(pc, "/sync/")
}
