// Package consoletest tests the web console of the real binary, in headless Chromium and over HTTP.
package consoletest
