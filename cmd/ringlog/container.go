package main

// In a container, a node's settings are often only arguments of its process, and there is no shell to look them up.
// So commands that would otherwise assume the defaults take them from that process. The ready socket says which process
// it is, and /proc has its arguments: no setting crosses the socket, and a user learns nothing that /proc hides.
// The environment needs no such step, because every command in a container inherits it.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/internal/base/readysocket"
	"ringlog/server"
)

// containerNode is the process that runs serve in this container.
type containerNode struct {
	pid   int
	flags serveFlags
}

// findContainerNode returns nil outside the image, and if no node runs. It does not wait for a node that hangs.
func (app *application) findContainerNode(ctx context.Context) *containerNode {
	root := app.variable(readysocket.RootVariable)
	if root == "" {
		return nil
	}
	pid, err := readysocket.Process(ctx, root)
	if err != nil {
		return nil
	}
	commandLine, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return nil
	}
	argv := strings.Split(strings.TrimSuffix(string(commandLine), "\x00"), "\x00")
	node := &containerNode{pid: pid}
	if !node.flags.parse(argv[1:]) {
		return nil
	}
	return node
}

// parse reports whether the arguments are those of serve.
func (f *serveFlags) parse(arguments []string) bool {
	root, serve := &cobra.Command{}, &cobra.Command{Use: "serve"}
	root.AddCommand(serve)
	root.PersistentFlags().Bool("json", false, "")
	f.register(serve)
	found, rest, err := root.Find(arguments)
	return err == nil && found == serve && serve.ParseFlags(rest) == nil
}

// given reports whether the command line has any setting.
func (f *serveFlags) given() bool {
	for _, flag := range f.named {
		if flag.given {
			return true
		}
	}
	return f.file != "" || len(f.settings) > 0
}

// workingDirectory is what the relative paths in the node's settings start from.
func (n *containerNode) workingDirectory() string { return fmt.Sprintf("/proc/%d/cwd", n.pid) }

// chooseDataDir returns --data-dir, which in the image defaults to a directory of the container's node.
func (app *application) chooseDataDir(ctx context.Context, command *cobra.Command) string {
	flag := command.Flag("data-dir")
	if flag.Changed || app.variable(readysocket.RootVariable) == "" {
		return flag.Value.String()
	}
	flags, base := &serveFlags{}, "."
	node := app.findContainerNode(ctx)
	if node != nil {
		flags = &node.flags
		if target, err := os.Readlink(node.workingDirectory()); err == nil { // only its user may
			base = target
		}
	}
	config, _ := flags.config(app.environ) // other settings may be invalid
	dir := config.Directories()[0]
	if dir == "" {
		dir = flag.DefValue
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(base, dir)
	}
	if node == nil && !holdsNode(dir) && holdsNode(".") { // the chart's data is in the image's working directory itself
		return "."
	}
	return dir
}

// chooseDirToMeasure is chooseDataDir for a command that writes, and so warns if the choice falls on a running node.
func (app *application) chooseDirToMeasure(ctx context.Context, command *cobra.Command) string {
	dir := app.chooseDataDir(ctx, command)
	if !command.Flags().Changed("data-dir") && app.findContainerNode(ctx) != nil {
		fmt.Fprintf(app.errorOutput, "warning: measuring in %s, where this container's node runs: it slows the node, shares its memory limit, and takes up to %s bytes (--file-bytes) of its disk\n",
			dir, command.Flag("file-bytes").Value)
	}
	return dir
}

// adviseInContainer replaces the advice to start a broker if this container already has a node.
func (app *application) adviseInContainer(ctx context.Context, err error) error {
	f, ok := errors.AsType[*failure](err)
	if !ok || f.hint != unreachableHint || app.findContainerNode(ctx) == nil {
		return err
	}
	const hint = "the node in this container may be starting, or be a dedicated controller: ask another broker, or run ringlog doctor\n"
	return &failure{f.code, f.cause, hint + otherAddressHint}
}

func holdsNode(dir string) bool {
	_, err := server.ReadLayout(dir)
	return err == nil
}
