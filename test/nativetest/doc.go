// Package nativetest checks the native client against the faults that clients of a log commonly have. Its tests run
// real brokers in their own process, and reach them over a network that can delay, reject or cut single requests.
package nativetest
