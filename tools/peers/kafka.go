package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	kafkaVersion  = "4.4.0"
	installedJars = "bin/kafka-" + kafkaVersion + "/libs"
	// kafkaJavaOptions are the defaults of Kafka's start scripts.
	kafkaJavaOptions = "-server -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15"
	// retentionCheck makes retention act within a run; Kafka's default is five minutes.
	retentionCheck = "log.retention.check.interval.ms=1000"

	// promptGroups saves the wait for more members in each run and each step of warming.
	promptGroups = "group.initial.rebalance.delay.ms=0"

	mavenProject    = `<project><modelVersion>4.0.0</modelVersion><groupId>ringlog</groupId><artifactId>peers</artifactId><version>1</version><dependencies>%s</dependencies></project>`
	mavenDependency = `<dependency><groupId>org.apache.kafka</groupId><artifactId>%s</artifactId><version>%s</version></dependency>`

	kafkaProperties = `process.roles=broker,controller
node.id=%d
listeners=%s,CONTROLLER://%s
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
log.dirs=%s
offsets.topic.replication.factor=%d
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
log.initial.task.delay.ms=1000
log.segment.delete.delay.ms=1000
` + retentionCheck + "\n" + promptGroups
)

func (o *options) installKafka(ctx context.Context) error {
	project := filepath.Dir(installedJars)
	if _, err := os.Stat(installedJars); err == nil || o.kafkaJars != installedJars {
		return nil
	}
	log.Printf("installing Kafka %s with Maven", kafkaVersion)
	dependencies := ""
	for _, artifact := range []string{"kafka_2.13", "kafka-tools"} {
		dependencies += fmt.Sprintf(mavenDependency, artifact, kafkaVersion)
	}
	if err := os.MkdirAll(project, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(project, "pom.xml"), fmt.Appendf(nil, mavenProject, dependencies), 0o644); err != nil {
		return err
	}
	if _, err := output(exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", project, "dependency:copy-dependencies", "-DincludeScope=runtime")); err != nil {
		return err
	}
	return os.Rename(filepath.Join(project, "target", "dependency"), installedJars)
}

// java returns the JVM arguments that run one of Kafka's classes.
func (o *options) java(classAndArguments ...string) []string {
	return slices.Concat(strings.Fields(o.javaOptions), []string{"-cp", filepath.Join(o.kafkaJars, "*")}, classAndArguments)
}

func startKafka(ctx context.Context, c *cluster) error {
	o := c.options
	if err := o.installKafka(ctx); err != nil {
		return err
	}
	jars, _ := filepath.Glob(filepath.Join(o.kafkaJars, "kafka_*.jar"))
	if len(jars) == 0 {
		return fmt.Errorf("%s has no Kafka broker jar", o.kafkaJars)
	}
	c.version = strings.TrimSuffix(filepath.Base(jars[0]), ".jar") + " with " + o.javaOptions
	var voters []string
	for node := range c.nodes {
		c.target.Brokers = append(c.target.Brokers, c.address(2*node))
		voters = append(voters, fmt.Sprintf("%d@%s", node, c.address(2*node+1)))
	}
	configOf := func(node int) string { return filepath.Join(c.dir, fmt.Sprint(node, ".properties")) }
	for node := range c.nodes {
		dataDir := filepath.Join(c.dir, fmt.Sprint(node))
		if err := c.placeOnVolume(node, dataDir); err != nil {
			return err
		}
		listeners := c.listener(2 * node)
		if c.nodes == 1 { // one JVM serves the systems with and without TLS, so that it is started and warmed once
			if err := c.prepareTLS(2); err != nil {
				return err
			}
			listeners += "," + c.listener(2)
		}
		config := fmt.Appendf(nil, kafkaProperties, node, listeners, c.address(2*node+1), strings.Join(voters, ","), dataDir, c.nodes)
		if c.tlsSettings != nil {
			config = append(config, kafkaTLS+strings.Join(c.tlsSettings, "\n")...)
		}
		if err := os.WriteFile(configOf(node), config, 0o644); err != nil {
			return err
		}
		format := o.java("kafka.tools.StorageTool", "format", "--cluster-id", "cmluZ2xvZy1wZWVycy0wMQ", "--config", configOf(node))
		if _, err := output(exec.CommandContext(ctx, "java", format...)); err != nil {
			return err
		}
	}
	for node := range c.nodes {
		if err := c.spawn(c.log, "java", o.java("kafka.Kafka", configOf(node))...); err != nil {
			return err
		}
	}
	return c.awaitReady(ctx)
}
