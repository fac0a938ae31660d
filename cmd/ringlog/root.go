package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/hostport"
	"ringlog/internal/base/logqueue"
)

const defaultBrokers = "127.0.0.1:9092"

// application is one invocation: its surroundings and the flags that all
// commands share.
type application struct {
	environment
	written   *watchedOutput  // output, seen by who has to know whether it took everything
	logQueue  *logqueue.Queue // nil unless a broker runs
	json      bool
	jsonLines bool // a command prints several JSON values, each on a line
	brokers   string
	auth      clientauth.Config
	admin     string
	timeout   time.Duration
	wait      time.Duration // for a broker to answer for the first time

	timeoutGiven bool
	logins       logins
}

// run executes one command line and returns the exit code.
func run(ctx context.Context, env environment, arguments []string) exitCode {
	written := &watchedOutput{Writer: env.output, columns: env.columns}
	env.output = written
	app := &application{environment: env, written: written}
	defer func() { app.logQueue.Close() }()
	if f := rejectScript(env, arguments); f != nil {
		app.reportFailure(f)
		return f.code
	}
	root := newRoot(app)
	root.SetArgs(arguments)
	command, err := root.ExecuteContextC(ctx)
	var f *failure
	if !errors.As(err, &f) { // everything that our commands return is a failure, so this is cobra's, or none
		switch unwritten := written.failure(); {
		case unwritten != nil: // help and completion are cobra's, and tell nobody or call it wrong usage
			f = &failure{code: exitFailed, cause: unwritten}
		case err == nil:
			return exitOK
		default:
			f = usageFailure(err, command)
		}
	}
	app.reportFailure(f)
	return f.code
}

func newRoot(app *application) *cobra.Command {
	root := &cobra.Command{
		Use:   "ringlog",
		Short: "A partitioned, append-only log that Kafka clients use unchanged",
		Long: `Ringlog is a partitioned, append-only log that Kafka clients use unchanged.

Exit codes: 0 success, 1 failure, 2 invalid usage, 3 broker unreachable, 4 not
found, 5 rejected by the broker, 6 corrupt records, 7 doctor warnings, 8 doctor
errors, 130 interrupted.`,
		Example: `  ringlog serve --data-dir ./data
  ringlog topic create orders --partitions 3
  echo 'order-1:paid' | ringlog produce orders --key-delimiter :
  ringlog consume orders --until end`,
		SilenceErrors:     true,
		SilenceUsage:      true,
		DisableAutoGenTag: true,
		Version:           buildVersion().withCommit(),
		Args:              cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			return command.Help()
		},
	}
	root.SetIn(app.input)
	root.SetOut(app.output)
	root.SetErr(app.errorOutput)
	root.CompletionOptions.HiddenDefaultCmd = false
	root.PersistentFlags().BoolVar(&app.json, "json", false, "print JSON instead of text")
	root.PersistentFlags().SortFlags = false
	addGroup(root, "Run a broker or cluster", newServe(app), newCluster(app), newConfig(app), newSettings(app))
	addGroup(root, "Benchmark, size and test", newPerf(app), newPlan(app), newDrill(app))
	addGroup(root, "Topics and records", newTopic(app), newProduce(app), newConsume(app), newGroup(app), newQueue(app), newTxn(app))
	addGroup(root, "Diagnose", newDoctor(app), newReady(app), newLag(app), newStalls(app), newClients(app))
	addGroup(root, "Store, copy and recover data", newDisk(app), newTier(app), newMirror(app), newSalvage(app), newDump(app))
	addGroup(root, "Control access", newUser(app), newToken(app), newACL(app), newQuota(app))
	const other = "Other commands"
	addGroup(root, other, newVersion(app))
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil { // cobra's: for a shell that there is not it shows its help
		completion.Args = cobra.NoArgs
		completion.RunE = func(command *cobra.Command, _ []string) error { return command.Help() }
		completion.Example = "  source <(ringlog completion bash)"
		for _, shell := range completion.Commands() {
			shell.Example = "  " + shell.CommandPath()
		}
	}
	acceptUnits(root)
	acceptYes(root)
	rejectRepeats(root)
	acceptAliases(root) // last, so that both names share one parser
	app.complete(root)
	fitHelp(root)
	return root
}

// addGroup adds commands under a heading of the help, which is also the group's id.
func addGroup(parent *cobra.Command, heading string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: heading, Title: heading + ":"})
	for _, command := range commands {
		command.GroupID = heading
	}
	parent.AddCommand(commands...)
}

// runs adapts a command's function: whatever it returns becomes a failure with
// an exit code.
func (app *application) runs(function func(ctx context.Context, arguments []string) error) func(*cobra.Command, []string) error {
	return func(command *cobra.Command, arguments []string) error {
		if err := checkFlags(command, arguments); err != nil {
			return err
		}
		app.timeoutGiven = command.Flags().Changed("timeout")
		if err := function(command.Context(), arguments); err != nil {
			return app.adviseInContainer(command.Context(), app.explain(err))
		}
		return nil
	}
}

// clientFlags adds what every command that talks to a broker takes.
func (app *application) clientFlags(command *cobra.Command) {
	brokers := app.variable("RINGLOG_BROKERS")
	if brokers == "" {
		brokers = defaultBrokers
	}
	flags := command.Flags()
	flags.SortFlags = false
	flags.StringVarP(&app.brokers, "brokers", "b", brokers, "comma-separated bootstrap `addresses`, or set RINGLOG_BROKERS")
	flags.DurationVar(&app.timeout, "timeout", 10*time.Second, "timeout for each request; a refused connection fails immediately (see --wait)")
	flags.DurationVar(&app.wait, "wait", 0, "how long to retry the first connection, for a broker that is starting")
	app.securityFlags(command)
	load := command.PreRunE
	command.PreRunE = func(command *cobra.Command, arguments []string) error {
		if err := load(command, arguments); err != nil {
			return err
		}
		return app.applyClientSettings(command)
	}
}

// defaultAdmin is where a broker serves HTTP unless it is told otherwise.
const defaultAdmin = "127.0.0.1:9644"

// adminFlag adds where to ask for what only a broker itself can know.
func (app *application) adminFlag(command *cobra.Command) {
	admin := app.variable("RINGLOG_ADMIN")
	if admin == "" {
		admin = defaultAdmin
	}
	command.Flags().StringVar(&app.admin, "admin", admin, "`address` of the admin API of a broker in the same cluster, for extra detail, or set RINGLOG_ADMIN")
}

// brokerList returns the addresses of --brokers, or none if they are malformed.
func (app *application) brokerList() []string {
	addresses, _ := hostport.ParseList(app.brokers, hostport.KafkaPort) // connect reports the error
	return hostport.Strings(addresses)
}

// unexpectedArgument does not quote the argument, which may be a password that was separated from its flag.
func unexpectedArgument(expected ...string) error {
	if len(expected) == 0 {
		return errors.New("unexpected argument: this command takes only flags; quote a value that contains spaces")
	}
	return fmt.Errorf("unexpected argument after %s", strings.Join(expected, " "))
}

// exactly demands its arguments by name: exactly("TOPIC").
func exactly(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, arguments []string) error {
		if len(arguments) < len(names) {
			return fmt.Errorf("%s is missing", strings.Join(names[len(arguments):], " "))
		}
		if len(arguments) > len(names) {
			return unexpectedArgument(names...)
		}
		return nil
	}
}

// atMost allows one argument of a name.
func atMost(name string) cobra.PositionalArgs {
	return func(_ *cobra.Command, arguments []string) error {
		if len(arguments) > 1 {
			return unexpectedArgument(name)
		}
		return nil
	}
}

// atLeastOne demands one argument or more of a name.
func atLeastOne(name string) cobra.PositionalArgs {
	return func(_ *cobra.Command, arguments []string) error {
		if len(arguments) == 0 {
			return fmt.Errorf("%s is missing", name)
		}
		return nil
	}
}
