package doctor

import (
	"fmt"
	"time"
)

// heapBytes is what the Go heap, stacks and the kernel's own buffers take beside the
// budget, for a broker of some thousand connections.
const heapBytes = 256 << 20

func examineMemory(f *Facts, l *list) {
	const check = "memory"
	m, want := &f.Memory, f.Config.MemoryBytes
	total, byGroup := m.LimitBytes()
	whose := "the machine has "
	if byGroup {
		whose = "the control group grants "
	}
	if total == 0 || want == 0 {
		return
	}
	seen := fmt.Sprintf("%s%s, the budget (memory) is %s", whose, bytes(total), bytes(want))
	const do = "set memory to between a quarter and a half of the total, leaving the rest to the Go heap, the kernel and other processes"
	switch {
	case want+heapBytes > total:
		l.fail(check, seen, "the broker will be OOM-killed or stalled when it uses its budget", do)
	case want > total/4*3:
		l.warn(check, seen, "little is left for the heap, sockets and other processes: the broker may be OOM-killed or stalled under load", do)
	case m.AvailableBytes > 0 && want > m.AvailableBytes && f.Directory.Holder == "" && !f.holderUnknown() && !f.mayBeNamedBroker(): // a broker that runs has it already
		l.warn(check, fmt.Sprintf("%s, and %s are available now", seen, bytes(m.AvailableBytes)),
			"the budget is allocated on demand and will compete with other processes", "stop other processes or lower the memory setting")
	default:
		l.ok(check, "%s", seen)
	}
}

func examineHugePages(f *Facts, l *list) {
	switch f.Memory.HugePages {
	case "":
	case "never":
		l.warn("huge-pages", "transparent huge pages are off",
			"the memory for records is then in pages of 4 KiB: copying into it was measured at half the speed, and zero-copy sends are off",
			"echo madvise > /sys/kernel/mm/transparent_hugepage/enabled, on the host when this is a container; only memory that asks for it gets any then")
	default:
		l.ok("huge-pages", "%s", f.Memory.HugePages)
	}
}

func examineOvercommit(f *Facts, l *list) {
	if f.Memory.Overcommit == 2 {
		l.warn("overcommit", "vm.overcommit_memory is 2",
			"strict overcommit counts reserved address space: reserving the budget at startup may fail, or starve other processes",
			"vm.overcommit_memory=0, which is the default; or raise vm.overcommit_ratio")
	}
}

func examineProcessor(f *Facts, l *list) {
	const check = "cpu"
	p := &f.Processor
	if p.CPUs == 0 {
		return
	}
	usable, seen := float64(p.CPUs), fmt.Sprintf("%d CPU(s)", p.CPUs)
	if p.Quota > 0 && p.Quota < usable {
		usable = p.Quota
		seen += fmt.Sprintf(", %.3g of them granted by the control group", p.Quota)
	}
	if p.GOMAXPROCS > 0 {
		seen += fmt.Sprintf(", GOMAXPROCS=%d", p.GOMAXPROCS)
	}
	want := f.Config.Threads + 2
	switch {
	case f.Config.Threads > 0 && p.GOMAXPROCS > 0 && p.GOMAXPROCS < want:
		l.warn(check, seen, fmt.Sprintf("shards and event loops need %d busy threads: with fewer, disk completions wait milliseconds for a time slice", f.Config.Threads),
			fmt.Sprintf("do not set GOMAXPROCS, or set it to %d or more", want))
	case usable < 2:
		l.warn(check, seen, "networking, batch validation and disk I/O share one CPU and delay each other",
			"give it two CPUs or more")
	case f.Config.Threads > 2*p.CPUs:
		l.warn(check, fmt.Sprintf("%s for %d busy threads", seen, f.Config.Threads), "shards and event loops compete for CPUs",
			"lower shards and ringlog.network.loops")
	case f.Config.Shards > 1 && float64(2*f.Config.Shards) > usable:
		l.warn(check, fmt.Sprintf("%s for %d shards", seen, f.Config.Shards), "a busy shard uses more than one CPU, which leaves too little for networking",
			fmt.Sprintf("set shards to %d or less", int(usable/2)))
	default:
		l.ok(check, "%s", seen)
	}
}

// steppedMillisMax is how far two clocks may part while doctor looks: scheduling, no more.
const steppedMillisMax = 100

func examineClock(f *Facts, l *list) {
	const check = "clock"
	c := &f.Clock
	before := len(*l)
	if c.BehindMillis > 2000 { // the times of files are as coarse as that on some file systems
		behind := (time.Duration(c.BehindMillis) * time.Millisecond).Round(time.Second)
		l.fail(check, fmt.Sprintf("the clock is %s behind the newest file of the data directory", behind),
			"the clock went backwards: new records get older timestamps, lookups by time are wrong, and time-based retention is delayed",
			"correct the clock before starting the broker: timedatectl status; chronyc tracking")
	}
	if c.SteppedMillis > steppedMillisMax || c.SteppedMillis < -steppedMillisMax {
		l.warn(check, fmt.Sprintf("the clock jumped by %d ms while this ran", c.SteppedMillis),
			"LogAppendTime and time-based retention depend on it; durability and timeouts do not",
			"let a daemon slew the clock instead of setting it: chrony without makestep, or with makestep 1 3")
	}
	if c.Synchronised == No {
		l.warn(check, "the kernel reports that the clock is not synchronized",
			"timestamps, lookups by time and time-based retention depend on it",
			"run chrony, ntpd or systemd-timesyncd; for a container or virtual machine, on the host")
	}
	if len(*l) == before && c.Synchronised == Yes {
		l.ok(check, "synchronized, according to the kernel")
	}
}

func examineClockSource(f *Facts, l *list) {
	switch source := f.Clock.Source; source {
	case "":
	case "hpet", "acpi_pm", "pit", "refined-jiffies", "jiffies":
		l.warn("clock-source", source, "this clock source needs a slow system call, several times per request",
			"find out why the kernel gave up on the tsc (dmesg | grep -i tsc); on virtual machines kvm-clock or hyperv_clocksource are good")
	default:
		l.ok("clock-source", "%s", source)
	}
}
