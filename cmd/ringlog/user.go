package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/textfile"
)

const scramIterations = 4096

type userReport struct {
	User      string `json:"user"`
	Mechanism string `json:"mechanism"`
}

func newUser(app *application) *cobra.Command {
	return commandGroup("user", "Manage SASL users", newUserCreate(app),
		app.withClient(&cobra.Command{Use: "list", Short: "List users", Example: "  ringlog user list", Args: exactly()}, app.listUsers),
		newUserDelete(app))
}

func newUserDelete(app *application) *cobra.Command {
	command := &cobra.Command{Use: "delete NAME", Short: "Delete a user, but not its ACLs", Example: "  ringlog user delete alice", Args: exactly("NAME"),
		Long: "Delete a user, but not its ACLs. If it is the only user that can change users and ACLs, the command warns, and at a terminal asks for confirmation."}
	yes := command.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	return app.withClient(command, func(ctx context.Context, client *kgo.Client, names []string) error {
		if err := app.warnOfLastAdministrator(ctx, client, names[0], app.interactive && !*yes); err != nil {
			return err
		}
		return app.deleteUser(ctx, client, names[0])
	})
}

// warnOfLastAdministrator asks the broker, because only that knows the super users.
func (app *application) warnOfLastAdministrator(ctx context.Context, client *kgo.Client, user string, confirm bool) error {
	request := kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}}
	request.UnknownTags.Set(adminwire.LastAdministratorTag, []byte{1})
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	isLast := false
	response.UnknownTags.Each(func(tag uint32, _ []byte) { isLast = isLast || tag == adminwire.LastAdministratorTag })
	if !isLast {
		return nil
	}
	fmt.Fprintf(app.errorOutput, "warning: %q is the only user that can change users and ACLs. Without another kind of login, such as a certificate, "+
		"getting access back takes a restart of a broker (see \"Locked out\" in the manual).", user)
	if confirm {
		return app.goOn(ctx, "nothing was deleted")
	}
	fmt.Fprintln(app.errorOutput)
	return nil
}

func newUserCreate(app *application) *cobra.Command {
	command := &cobra.Command{Use: "create NAME", Short: "Create a user or change its password", Args: exactly("NAME"),
		Long: `Create a user, or change its password for all its mechanisms.

A password that differs from the old one closes the user's connections and revokes its delegation tokens, because the old one may have leaked. With --planned-rotation, both stay.`,
		Example: `  ringlog user create alice --password-stdin < password.txt
  ringlog user create alice --password-stdin --planned-rotation < password.txt`}
	fromInput := command.Flags().Bool("password-stdin", false, "read the password from standard input (required)")
	name := command.Flags().String("mechanism", "SCRAM-SHA-256", "`mechanism`: SCRAM-SHA-256 or SCRAM-SHA-512")
	planned := command.Flags().Bool("planned-rotation", false, "keep the connections and delegation tokens of the old password")
	return app.withClient(command, func(ctx context.Context, client *kgo.Client, users []string) error {
		mechanism := map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}[strings.ToUpper(*name)]
		if mechanism == 0 {
			return usageErrorf("--mechanism %q is not SCRAM-SHA-256 or SCRAM-SHA-512", *name)
		}
		if !*fromInput {
			return usageErrorf("pass the password on standard input, with --password-stdin")
		}
		password, err := readPassword(app.input)
		if err != nil {
			return err
		}
		var report passwordReport
		err = app.whereLoggedIn(client, func(client *kgo.Client) (err error) {
			report, err = setPassword(ctx, client, users[0], password, mechanism, *planned)
			return err
		})
		if err != nil {
			return err
		}
		return app.print(report, func() { app.printPasswordChange(report) })
	})
}

func readPassword(input io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(textfile.NewTextReader(input), security.PasswordBytesMax+1))
	password := strings.TrimRight(string(text), "\r\n")
	if err != nil {
		return "", err
	}
	if len(text) > security.PasswordBytesMax { // the input was not read to its end
		password = string(text)
	}
	if err := security.CheckNewPassword(password); err != nil {
		return "", usageErrorf("%w", err)
	}
	return password, nil
}

// changeOtherCredentials covers those that a description omits, since it may have come from a broker that is behind.
// Only a deletion shows for certain whether a credential exists. With a password, it is then set again.
func changeOtherCredentials(ctx context.Context, admin *kadm.Client, user, password string, described map[kadm.ScramMechanism]int32) error {
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if described[mechanism] != 0 {
			continue
		}
		results, err := admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: mechanism}}, nil)
		if cmp.Or(err, results.Error()) == nil && password != "" {
			results, err = admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: scramIterations, Password: password}})
		}
		if err = cmp.Or(err, results.Error()); err != nil && !errors.Is(err, kerr.ResourceNotFound) {
			return fmt.Errorf("%s: %w", mechanism, err)
		}
	}
	return nil
}

func (app *application) listUsers(ctx context.Context, client *kgo.Client, _ []string) error {
	users, err := kadm.NewClient(client).DescribeUserSCRAMs(ctx)
	if err != nil {
		return err
	}
	reports, rows := []userReport{}, [][]string{{"USER", "MECHANISM"}}
	for _, user := range users.Sorted() {
		for _, info := range user.CredInfos {
			reports, rows = append(reports, userReport{user.User, info.Mechanism.String()}), append(rows, []string{printable(user.User), info.Mechanism.String()})
		}
	}
	return app.print(reports, func() { table(app.output, rows) })
}

func (app *application) deleteUser(ctx context.Context, client *kgo.Client, name string) error {
	admin := kadm.NewClient(client)
	users, err := admin.DescribeUserSCRAMs(ctx, name)
	if err = cmp.Or(err, users.Error()); errors.Is(err, kerr.ResourceNotFound) {
		return &failure{exitNotFound, fmt.Errorf("there is no user %q", name), "list users: ringlog user list"}
	}
	if err != nil {
		return err
	}
	described := map[kadm.ScramMechanism]int32{}
	var deletions []kadm.DeleteSCRAM
	for _, info := range users[name].CredInfos {
		described[info.Mechanism] = info.Iterations
		deletions = append(deletions, kadm.DeleteSCRAM{User: name, Mechanism: info.Mechanism})
	}
	if err := changeOtherCredentials(ctx, admin, name, "", described); err != nil {
		return err
	}
	// One request deletes the rest, because a user that deletes itself cannot send another.
	results, err := admin.AlterUserSCRAMs(ctx, deletions, nil)
	if err = cmp.Or(err, results.Error()); err != nil {
		return err
	}
	return app.print(map[string]string{"deleted": name}, func() { fmt.Fprintf(app.output, "Deleted user %q\n", name) })
}
