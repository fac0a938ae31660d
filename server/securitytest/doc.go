// Package securitytest tests and benchmarks TLS, SASL, ACLs and quotas through a broker's ports.
package securitytest
