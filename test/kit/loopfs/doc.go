// Package loopfs makes ext4, XFS and Btrfs file systems on loop devices for tests. A file system belongs to the test
// that made it, and only Stall and Cut may be called by any goroutine.
//
// A FileSystem can fail, fill up, become read-only, be throttled or be unmounted while it is in use.
//
// # Power cuts
//
// A Disk is a file system on an emulated device (package volume) that completes requests out of order, may have a
// volatile cache, and loses and tears the writes that are not durable when its power is cut. RunCuts runs a test on each
// kind of Disk. One round of such a test is:
//
//	disk.Cut(func() { /* stop counting acknowledgements */ })
//	// End the program. The device seems to work, but keeps nothing.
//	disk.PowerOn()
//	// Start the program, and look for all that it has acknowledged.
//
// # Nothing is left behind
//
// Isolate puts the whole test process into a mount namespace of its own; the
// image has no name, and the loop device detaches itself from it. So
// however the process ends, by its end, a panic or a kill, the kernel takes mounts,
// devices and images back, and nobody else ever sees them.
package loopfs
