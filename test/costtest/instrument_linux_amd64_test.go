package costtest

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/arch/x86/x86asm"
)

const (
	opBreakpoint   = 0xCC
	opExchangeByte = 0x86
	opExchange     = 0x87
	opJump         = 0xE9
	opLock         = 0xF0
	opMoveToAX     = 0xB8
	opPush         = 0x68
	opReturn       = 0xC3
	jumpBytes      = 5

	segmentBytes = hitsAt - segmentAt + hitsMax*uint64(unsafe.Sizeof(hit{}))
)

var little = binary.LittleEndian

// appendJump appends a jump to code that will be loaded at base.
func appendJump(code []byte, base, target uint64) []byte {
	return little.AppendUint32(append(code, opJump), uint32(target-base)-uint32(len(code)+jumpBytes))
}

// detour returns code for base that runs the instructions in at least bytesMin at pc, and continues after them.
func (p *program) detour(base, pc uint64, bytesMin int) (code []byte) {
	for len(code) < bytesMin {
		at := pc + uint64(len(code))
		instruction := p.decode(at)
		if instruction.Op == x86asm.CALL { // the runtime must see the original return address
			return appendJump(little.AppendUint32(append(code, opPush), uint32(at)+jumpBytes), base, p.runtimeLock)
		}
		moved := slices.Clone(p.code(at)[:instruction.Len])
		if relative := moved[instruction.PCRelOff:]; instruction.PCRel == 4 {
			little.PutUint32(relative, little.Uint32(relative)+uint32(pc-base))
		}
		code = append(code, moved...)
	}
	return appendJump(code, base, pc+uint64(len(code)))
}

// segment returns the initialized part of the added segment.
func (p *program) segment() []byte {
	segment := make([]byte, hitCountAt-segmentAt)
	copy(segment, handlerCode()[:])
	dispatch := []byte{0x83, 0xFF, byte(syscall.SIGTRAP), 0x75, jumpBytes} // CMPL DI, $SIGTRAP; JNE over the jump
	dispatch = appendJump(dispatch, dispatchAt, handlerAt)
	copy(segment[dispatchAt-segmentAt:], append(dispatch, p.detour(dispatchAt+uint64(len(dispatch)), p.signalHandler, jumpBytes)...))
	for i, pc := range append([]uint64{p.allocate}, p.synchronizing...) {
		little.PutUint32(segment[breakpointsAt-segmentAt+4*i:], uint32(pc))
		at := detoursAt + detourBytes*uint64(i)
		copy(segment[at-segmentAt:], p.detour(at, pc, 1))
	}
	return segment
}

// instrument writes a copy of the binary that can handle breakpoints. It sets none. Shards and event loops keep their
// own threads, as under heavy load.
func (p *program) instrument(path string) error {
	offset := uint64(len(p.image)+4095) &^ 4095
	var header elf.Header64
	if _, err := binary.Decode(p.image, little, &header); err != nil {
		return err
	}
	segments := make([]elf.Prog64, header.Phnum)
	if _, err := binary.Decode(p.image[header.Phoff:], little, segments); err != nil {
		return err
	}
	note := slices.IndexFunc(segments, func(s elf.Prog64) bool { return s.Type == uint32(elf.PT_NOTE) })
	if note < 0 || header.Type != uint16(elf.ET_EXEC) {
		return errors.New("the binary is position-independent, or has no note segment to replace")
	}
	table, err := binary.Append(nil, little, append(slices.Delete(segments, note, note+1), elf.Prog64{
		Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_W | elf.PF_X),
		Off: offset, Vaddr: segmentAt, Filesz: segmentBytes, Memsz: segmentBytes, Align: 4096,
	}))
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	write := func(at uint64, data []byte) {
		_, failure := file.WriteAt(data, int64(at))
		err = errors.Join(err, failure)
	}
	write(0, p.image)
	write(header.Phoff, table)
	write(offset, p.segment())
	write(p.signalHandler-p.base, appendJump(nil, p.signalHandler, dispatchAt))
	if p.currentStripe != 0 {
		write(p.currentStripe-p.base, []byte{opMoveToAX, 0, 0, 0, 0, opReturn})
	}
	if p.offerLoop != 0 {
		write(p.offerLoop-p.base, []byte{opReturn})
	}
	return errors.Join(err, file.Truncate(int64(offset+segmentBytes)), file.Close())
}
