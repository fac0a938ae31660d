// The tag nosqlite leaves out the driver, which takes a minute to compile. `make check` sets it.

//go:build !nosqlite

package example

import _ "modernc.org/sqlite" // registers the driver
