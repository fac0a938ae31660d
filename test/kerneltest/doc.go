// Package kerneltest runs the tests that depend on the kernel, the page size or the sector size on other kernels and
// processors than the host's. `make kernels` runs it.
//
// Each guest is a QEMU machine with software emulation, an NVMe disk and no network card. It boots one of Debian's kernels
// into a root file system in memory, which has the files from tools/install-kernels.sh, the cross-compiled test
// executables and the ringlog binary. testdata/init.sh formats the disk, prints what the machine is, and runs the tests
// with their temporary directories on that disk.
//
// QEMU exits with 0 after a kernel panic too, so the verdict comes from the guest's console, which is kept in
// bin/kernels/ARCH/console.log. It must show the expected machine, every suite's success, and no skipped test except the
// listed ones. The tests of io_uring skip themselves or fail without a ring, so they cannot pass on the portable backend.
//
// Emulation shows what works, not how fast. It does not reproduce arm64's weaker memory ordering on an amd64 host.
package kerneltest
