package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

var (
	errNoCredential  = errors.New("kafka: the user has no such credential")
	errDuplicateUser = errors.New("kafka: the request names the same user twice")
)

func describeUserSCRAMCredentials(_ context.Context, c *call, request *kmsg.DescribeUserSCRAMCredentialsRequest, response *kmsg.DescribeUserSCRAMCredentialsResponse) {
	access, mentions := c.session.protocol.broker.Image().Access(), map[string]int{}
	for _, user := range request.Users {
		mentions[user.Name]++
	}
	if len(mentions) == 0 {
		for _, credential := range access.Credentials {
			mentions[credential.User] = 1
		}
	}
	for _, user := range slices.Sorted(maps.Keys(mentions)) {
		result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user}
		for _, mechanism := range []int8{1, 2} {
			if stored, ok := access.Credential(user, mechanism); ok {
				result.CredentialInfos = append(result.CredentialInfos,
					kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: mechanism, Iterations: stored.Iterations})
			}
		}
		if mentions[user] > 1 {
			result.CredentialInfos = nil
			result.ErrorCode, result.ErrorMessage = c.answerTo(errDuplicateUser)
		} else if result.CredentialInfos == nil {
			result.ErrorCode, result.ErrorMessage = c.answerTo(errNoCredential)
		}
		response.Results = append(response.Results, result)
	}
	describeSalts(access, request, &response.UnknownTags)
	request.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == adminwire.LastAdministratorTag && len(request.Users) == 1 && c.session.security.IsLastAdministrator(request.Users[0].Name) {
			response.UnknownTags.Set(tag, []byte{1})
		}
	})
}

// cliClientID is the client id of the ringlog command, which changes all of a user's mechanisms in one request.
const cliClientID = "ringlog-cli"

// userChange is what a request does to one user: all of it, or nothing if err is set.
type userChange struct {
	credentials []meta.Credential
	err         error
}

func (c *call) userChanges(request *kmsg.AlterUserSCRAMCredentialsRequest) map[string]userChange {
	changes := map[string]userChange{}
	add := func(user string, credential meta.Credential, err error) {
		change, again := changes[user]
		if c.clientID == cliClientID { // other clients may name a user only once, as in Kafka
			again = slices.ContainsFunc(change.credentials, func(other meta.Credential) bool { return other.Mechanism == credential.Mechanism })
		}
		if again {
			change.err = errDuplicateUser
		} else {
			change.credentials, change.err = append(change.credentials, credential), cmp.Or(change.err, err)
		}
		changes[user] = change
	}
	for _, d := range request.Deletions {
		err := security.CheckCredentialName(d.Name, d.Mechanism)
		if _, ok := c.session.protocol.broker.Image().Access().Credential(d.Name, d.Mechanism); !ok && err == nil {
			err = errNoCredential
		}
		add(d.Name, meta.Credential{User: d.Name, Mechanism: d.Mechanism}, err)
	}
	for _, u := range request.Upsertions {
		credential, err := security.NewCredential(u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword)
		add(u.Name, credential, err)
	}
	return changes
}

func (c *call) userResults(changes map[string]userChange, err error) (results []kmsg.AlterUserSCRAMCredentialsResponseResult) {
	for _, user := range slices.Sorted(maps.Keys(changes)) {
		result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: user}
		result.ErrorCode, result.ErrorMessage = c.answerTo(cmp.Or(err, changes[user].err))
		results = append(results, result)
	}
	return results
}

func guardAlterUserSCRAMCredentials(g guard, q *kmsg.AlterUserSCRAMCredentialsRequest, r *kmsg.AlterUserSCRAMCredentialsResponse) {
	if denial := g.CheckCluster(meta.OpAlter); denial != nil {
		r.Results = g.userResults(g.userChanges(q), denial)
		return
	}
	g.serve()
}

func alterUserSCRAMCredentials(ctx context.Context, c *call, request *kmsg.AlterUserSCRAMCredentialsRequest, response *kmsg.AlterUserSCRAMCredentialsResponse) {
	var command meta.AlterAccess
	changes := c.userChanges(request)
	for _, change := range changes {
		if change.err == nil {
			command.Credentials = append(command.Credentials, change.credentials...)
		}
	}
	if body, isPasswordChange := passwordTag(&request.UnknownTags); isPasswordChange {
		response.Results = c.userResults(changes, c.changePassword(ctx, body, command.Credentials, &response.UnknownTags))
		return
	}
	response.Results = c.userResults(changes, c.mutations(0).AlterAccess(ctx, command))
}
