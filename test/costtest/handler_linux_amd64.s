#include "go_asm.h"
#include "textflag.h"

// Offsets in ucontext_t.
#define REGISTERS 40
#define SAVED_G (REGISTERS+6*8)
#define SAVED_BP (REGISTERS+10*8)
#define SAVED_PC (REGISTERS+16*8)

// handler runs in a broker, on SIGTRAP, with the ucontext_t in DX. It records a hit and resumes at the detour.
TEXT handler<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ	$const_hitCountAt, AX
	MOVQ	$1, DI
	LOCK
	XADDQ	DI, (AX)
	ANDQ	$(const_hitsMax-1), DI
	IMULQ	$hit__size, DI
	ADDQ	$const_hitsAt, DI

	LEAQ	REGISTERS(DX), SI
	MOVQ	$const_registerCount, CX
	REP
	MOVSQ
	MOVQ	SAVED_PC(DX), R8
	DECQ	R8
	MOVQ	R8, (DI)

	// Follow the frame pointers within the goroutine's stack, whose bounds are the first two words of g.
	MOVQ	SAVED_G(DX), R9
	MOVQ	SAVED_BP(DX), SI
	MOVQ	$const_callersMax, CX
frame:
	ADDQ	$8, DI
	MOVQ	$0, (DI)
	CMPQ	SI, 0(R9)
	JLS	resume
	CMPQ	SI, 8(R9)
	JCC	resume
	MOVQ	8(SI), AX
	MOVQ	AX, (DI)
	MOVQ	(SI), SI
	DECQ	CX
	JNE	frame

resume:
	MOVQ	$(const_breakpointsAt-4), SI
	MOVQ	$(const_detoursAt-const_detourBytes), AX
search:
	ADDQ	$4, SI
	ADDQ	$const_detourBytes, AX
	CMPL	R8, (SI)
	JNE	search
	MOVQ	AX, SAVED_PC(DX)
	RET

TEXT ·handlerCode(SB), NOSPLIT, $0-8
	LEAQ	handler<>(SB), AX
	MOVQ	AX, ret+0(FP)
	RET
