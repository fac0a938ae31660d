package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/accessname"
	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
)

const scramSaltBytes = 24

// passwordReport is the result of `user create`.
type passwordReport struct {
	userReport
	// Created says that the user had no password before.
	Created           bool `json:"created"`
	ConnectionsClosed bool `json:"connections_closed"`
	RevokedTokens     int  `json:"revoked_tokens"`
	// note says that connections of an earlier password remain, as intended.
	note string
	// Warning says why connections of the old password may remain.
	Warning string `json:"warning,omitempty"`
}

// storedPassword is what a broker describes of a user. Kafka and older releases give no salts.
type storedPassword struct {
	iterations map[kadm.ScramMechanism]int32
	salts      []adminwire.StoredSalt
}

// readPasswordTag reports whether a response has a well-formed adminwire.PasswordTag.
func readPasswordTag(tags *kmsg.Tags, into any) (found bool) {
	tags.Each(func(tag uint32, body []byte) {
		found = found || tag == adminwire.PasswordTag && json.Unmarshal(body, into) == nil
	})
	return found
}

func describePassword(ctx context.Context, client *kgo.Client, user string) (storedPassword, error) {
	stored := storedPassword{iterations: map[kadm.ScramMechanism]int32{}}
	request := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}}
	request.UnknownTags.Set(adminwire.PasswordTag, nil)
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return stored, err
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return stored, err
	}
	for _, result := range response.Results {
		if err := kerr.ErrorForCode(result.ErrorCode); errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return stored, err
		}
		for _, info := range result.CredentialInfos {
			stored.iterations[kadm.ScramMechanism(info.Mechanism)] = info.Iterations
		}
	}
	readPasswordTag(&response.UnknownTags, &stored.salts)
	return stored, nil
}

// passwordRequest sets the password for each mechanism in stored.iterations.
func passwordRequest(user, password string, stored storedPassword, plannedRotation bool) (*kmsg.AlterUserSCRAMCredentialsRequest, error) {
	request := new(kmsg.AlterUserSCRAMCredentialsRequest)
	for mechanism, iterations := range stored.iterations {
		salt := make([]byte, scramSaltBytes)
		rand.Read(salt)
		salted, err := security.SaltPassword(int8(mechanism), iterations, salt, password)
		if err != nil {
			return nil, err
		}
		request.Upsertions = append(request.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: user, Mechanism: int8(mechanism), Iterations: iterations, Salt: salt, SaltedPassword: salted,
		})
	}
	change := adminwire.PasswordChange{Salted: map[int8][]byte{}, PlannedRotation: plannedRotation}
	for _, s := range stored.salts {
		salted, err := security.SaltPassword(s.Mechanism, s.Iterations, s.Salt, password)
		if err != nil {
			return nil, err
		}
		change.Salted[s.Mechanism] = salted
	}
	body, err := json.Marshal(change)
	request.UnknownTags.Set(adminwire.PasswordTag, body)
	return request, err
}

// setPassword also replaces the user's credentials for other mechanisms, or the old password would stay valid.
func setPassword(ctx context.Context, client *kgo.Client, user, password string, mechanism kadm.ScramMechanism, plannedRotation bool) (passwordReport, error) {
	report := passwordReport{userReport: userReport{user, mechanism.String()}}
	stored, err := describePassword(ctx, client, user)
	if err != nil {
		return report, err
	}
	existed := len(stored.iterations) > 0
	if err := accessname.CheckUser(user); err != nil && !existed {
		return report, usageErrorf("%w", err)
	}
	stored.iterations[mechanism] = cmp.Or(stored.iterations[mechanism], scramIterations)
	request, err := passwordRequest(user, password, stored, plannedRotation)
	if err != nil {
		return report, err
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return report, err
	}
	for _, result := range response.Results {
		if err := kerr.ErrorForCode(result.ErrorCode); err != nil && result.ErrorMessage != nil {
			return report, fmt.Errorf("%w (%s)", err, printable(*result.ErrorMessage))
		} else if err != nil {
			return report, err
		}
	}
	var result adminwire.PasswordChangeResult
	understood := readPasswordTag(&response.UnknownTags, &result)
	report.ConnectionsClosed, report.RevokedTokens = result.EndedLogins, result.RevokedTokens
	report.Created = !existed && !result.MissedCredential && !result.EndedLogins // the description may have been outdated
	const remedy = "; if that password has leaked, delete the user and create it again"
	switch {
	case !understood && existed && !plannedRotation:
		report.Warning = "this broker keeps the connections of the old password" + remedy
	case result.EndedLogins && result.OlderNodes:
		report.Warning = "the upgrade is not finalized, and nodes of release 0.9.0 or older keep the connections of the old password" + remedy
	case plannedRotation && existed:
		report.note = "Connections that logged in with an earlier password stay open."
	case existed && !result.EndedLogins && !result.MissedCredential:
		report.note = "The password is unchanged, so all connections stay open, including those of a password that a planned rotation replaced.\n" +
			"To close them, set a different password without --planned-rotation."
	}
	if understood && !result.MissedCredential {
		return report, nil
	}
	if err := changeOtherCredentials(ctx, kadm.NewClient(client), user, password, stored.iterations); err != nil {
		return report, fmt.Errorf("the change was made, but is not confirmed for %w", err)
	}
	return report, nil
}

func (app *application) printPasswordChange(r passwordReport) {
	if r.Created {
		fmt.Fprintf(app.output, "Created the new user %q with a %s password\n", r.User, r.Mechanism)
	} else {
		fmt.Fprintf(app.output, "Set the %s password of the existing user %q\n", r.Mechanism, r.User)
	}
	if r.ConnectionsClosed {
		fmt.Fprintln(app.output, "Connections that logged in with the old password are being closed.")
	}
	if r.note != "" {
		fmt.Fprintln(app.output, r.note)
	}
	if r.RevokedTokens > 0 {
		fmt.Fprintf(app.output, "Revoked %s.\n", count(r.RevokedTokens, "delegation token"))
	}
	if r.Warning != "" {
		fmt.Fprintln(app.errorOutput, "Warning: "+r.Warning)
	}
}
