// Package netns builds a private network of hosts on one Linux machine. Its
// namespaces are unnamed, so the kernel removes them with their last process,
// and none has a route to the machine's own network.
//
// This package is implementation, and can change in any release.
package netns
