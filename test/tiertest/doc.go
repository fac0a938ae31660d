// Package tiertest tests tiered storage on real broker processes. The store is a directory or an in-process S3 server;
// with -weed it is SeaweedFS on loopback.
package tiertest
