package main

import (
	"fmt"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestCommandsOnASecureCluster(t *testing.T) {
	t.Parallel()
	dir := ringlogtest.KeptOnFailure(t)
	cluster, interrupt := launchDev(t, "--secure", "--data-dir", dir, "--base-port", fmt.Sprint(ringlogtest.ClusterPorts(t)))
	defer interrupt()
	admin := " -b " + cluster.Brokers()[0] + " --command-config " + cluster.ClientConfig
	awaitOutput(t, "topic create orders --if-not-exists"+admin, "", exitOK, "orders")
	awaitOutput(t, "produce orders"+admin, "first\n", exitOK, "1 record")
	awaitOutput(t, "consume orders --until end"+admin, "", exitOK, "first")
	awaitOutput(t, "cluster status"+admin, "", exitOK, "healthy")
	awaitOutput(t, "tier status --admin "+cluster.Nodes[0].Admin+" --command-config "+cluster.ClientConfig, "", exitOK, "No topic")
	awaitOutput(t, "acl delete --allow-principal alice --topic="+admin, "", exitUsage, "must not be empty")
	awaitOutput(t, "user create alice --password-stdin"+admin, "secret\n", exitOK, "alice")

	awaitOutput(t, "user create admin --password-stdin"+admin, "changed\n", exitOK, "admin")
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		list := "topic list -X sasl.mechanism=" + mechanism + admin
		awaitOutput(t, list, "", exitRefused, "SASL_AUTHENTICATION_FAILED")
		awaitOutput(t, list+" -X pass=changed", "", exitOK, "orders")
	}
}
