// Package clienttest has real Kafka clients talk to the real binary: those that are not
// written in Go, and other Go clients than the one among the dependencies.
//
// Each client is a small program in testdata, which knows the same commands as all others:
//
//	write ADDRESS TOPIC               ten records in each codec that the client has
//	pipe ADDRESS TOPIC                one idempotent producer sends each input line's words, then prints "done" (not kafka-go)
//	read ADDRESS TOPIC GROUP COUNT    as a member of a group; each is printed and committed
//	share ADDRESS TOPIC GROUP         two members share four partitions, then one leaves
//	admin ADDRESS TOPIC               create, grow, describe, configure and delete a topic
//	transact ADDRESS TOPIC            abort a record "aborted", then commit a record "committed" with the same key
//	follow ADDRESS TOPIC GROUP        consume with automatic commits until killed
//	count ADDRESS TOPIC GROUP         until killed, commit transactions that write N and set the group's offset to N
//
// ADDRESS is a comma-separated list of brokers.
// For write and read, CLIENT_SETTINGS may hold TLS and SASL settings: properties for Java, else JSON.
// The pipe command of Java takes producer settings from it.
//
// So every client has to read what every other client wrote. What only one family of
// clients has, Kafka's command line tools and Kafka Streams among it, has tests of its own.
//
// The clients are installed by `make clients`, which then runs this package. Without them
// its tests are skipped: nobody should need Java, Python and Node to test a program in Go.
// docs/applications/clients.md says what was seen.
package clienttest
