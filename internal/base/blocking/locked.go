//go:build !go1.28

package blocking

import _ "unsafe" // for go:linkname

// mayBeLockedToThread reports whether the goroutine is locked to its thread, as by runtime.LockOSThread, in a callback from C
// or during init. The only public source of that is a stack trace, which takes microseconds. The runtime does not promise
// to keep this function, so the build constraint names the releases with which the package is tested.
//
//go:linkname mayBeLockedToThread runtime.lockedOSThread
func mayBeLockedToThread() bool
