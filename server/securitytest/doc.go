// Package securitytest tests and benchmarks TLS, SASL, ACLs and quotas through a broker's ports.
//
// This package is implementation, and can change in any release.
package securitytest
