package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// natsVersion is the latest release that builds with this module's Go version.
const natsVersion = "v2.15.4"

// installNATS builds the server outside this module, so that it is not a dependency.
func (o *options) installNATS(ctx context.Context) error {
	if o.nats != "" {
		return nil
	}
	directory, err := filepath.Abs(filepath.Join("bin", "nats-"+natsVersion))
	if err != nil {
		return err
	}
	o.nats = filepath.Join(directory, "nats-server")
	if _, err := os.Stat(o.nats); err == nil {
		return nil
	}
	log.Print("installing nats-server ", natsVersion)
	command := exec.CommandContext(ctx, "go", "install", "github.com/nats-io/nats-server/v2@"+natsVersion)
	command.Env = append(os.Environ(), "GOBIN="+directory)
	_, err = output(command)
	return err
}

func startJetStream(setting string) func(context.Context, *cluster) error {
	return func(ctx context.Context, c *cluster) (err error) {
		if err := c.options.installNATS(ctx); err != nil {
			return err
		}
		if c.version, err = output(exec.CommandContext(ctx, c.options.nats, "--version")); err != nil {
			return err
		}
		c.target.Driver = jetStreamDriver{}
		for node := range c.nodes {
			path := filepath.Join(c.dir, fmt.Sprint(node, ".conf"))
			if err := os.WriteFile(path, natsConfig(c, node, setting), 0o644); err != nil {
				return err
			}
			if err := c.spawn(c.log, c.options.nats, "--config", path); err != nil {
				return err
			}
			c.target.Brokers = append(c.target.Brokers, c.address(2*node))
		}
		return c.awaitReady(ctx)
	}
}

func natsConfig(c *cluster, node int, setting string) []byte {
	config := fmt.Appendf(nil, "server_name: n%d\nlisten: %q\njetstream {\nstore_dir: %q\nmax_file_store: 1TB\n%s\n}\n",
		node, c.address(2*node), filepath.Join(c.dir, fmt.Sprint(node)), setting)
	if c.nodes == 1 {
		return config
	}
	var routes []string
	for peer := range c.nodes {
		routes = append(routes, fmt.Sprintf(`"nats://%s"`, c.address(2*peer+1)))
	}
	return fmt.Appendf(config, "cluster {\nname: peers\nlisten: %q\nroutes: [%s]\n}\n", c.address(2*node+1), strings.Join(routes, ","))
}
