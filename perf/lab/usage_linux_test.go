package lab

import (
	"os"
	"syscall"
	"testing"
)

func TestWatchProcessesCountsPageFaults(t *testing.T) {
	const pages = 200 // less than a huge page
	memory, err := syscall.Mmap(-1, 0, pages*os.Getpagesize(), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED|syscall.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(memory)
	usage := WatchProcesses([]int{os.Getpid()})
	for page := range pages {
		memory[page*os.Getpagesize()] = 1
	}
	if faults := (Sample{Brokers: usage()}).BrokerTotal().PageFaults; faults < pages {
		t.Errorf("%d page faults for %d new pages", faults, pages)
	}
}
