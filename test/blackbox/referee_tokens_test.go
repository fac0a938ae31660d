package blackbox

import (
	"encoding/base64"
	"flag"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

var kafkaSASLAddress = flag.String("kafka-sasl", "", "with -kafka, the SASL_PLAINTEXT `address` of that broker, which needs tokenSettings")

var tokenSettings = []string{
	"delegation.token.secret.key=key", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin;User:ANONYMOUS",
	`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret" user_alice="secret" user_bob="secret" user_eve="secret";`,
}

type tokenReferee struct {
	*referee
	saslAddress string
}

type createdToken = *kmsg.CreateDelegationTokenResponse

func TestTokenResponsesMatchKafka(t *testing.T) {
	t.Parallel()
	open, secured := *kafkaAddress, *kafkaSASLAddress
	if secured == "" {
		ports := porttest.Take(t, 2)
		open, secured = fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
		flags := []string{"--kafka-addr", "PLAINTEXT://" + open + ",SASL_PLAINTEXT://" + secured}
		for _, setting := range tokenSettings {
			flags = append(flags, "--set", setting)
		}
		ringlogtest.Start(t, ringlogtest.Options{Flags: flags})
	}
	s := &stage{T: t, broker: &ringlogtest.Broker{Address: open}, topic: "no topic"}
	r := tokenReferee{&referee{stage: s, responses: map[string]string{}}, secured}
	r.lifecycle()
	r.otherOwners()
	if path := "testdata/kafka/tokens.txt"; *kafkaSASLAddress != "" {
		r.save(path)
	} else {
		r.compare(path)
	}
}

func (r tokenReferee) login(mechanism sasl.Mechanism) bool {
	socket, err := clientauth.Config{SASL: mechanism}.Kafka(new(net.Dialer).DialContext)(r.Context(), "tcp", r.saslAddress)
	if err == nil {
		r.Cleanup(func() { _ = socket.Close() })
		r.connection = &connection{s: r.stage, socket: socket}
	}
	return err == nil
}

// as switches the user. Kafka's broker learns of a change after its controller has responded, and gets time for that.
func (r tokenReferee) as(user string) tokenReferee {
	if *kafkaSASLAddress != "" {
		<-time.After(time.Second)
	}
	expect(r.stage, "login", r.login(plain.Auth{User: user, Pass: "secret"}.AsMechanism()), true)
	return r
}

func (r tokenReferee) loginWith(name string, t createdToken, tokenauth bool) {
	auth := scram.Auth{User: t.TokenID, Pass: base64.StdEncoding.EncodeToString(t.HMAC), IsToken: tokenauth}
	r.note(name, fmt.Sprint(r.as("eve").login(auth.AsSha256Mechanism())))
}

func (r tokenReferee) issue(name string, version int16, request kmsg.CreateDelegationTokenRequest) createdToken {
	t := r.try(name, version, &request, "PrincipalType", "PrincipalName", "TokenRequesterPrincipalName").(createdToken)
	r.responses[name] += fmt.Sprintf(" id=%d hmac=%d expiry=%d max=%d", len(t.TokenID), len(t.HMAC), t.ExpiryTimestamp-t.IssueTimestamp, t.MaxTimestamp-t.IssueTimestamp)
	return t
}

// use describes, renews and shortens a token. It notes the resulting validity in hours.
func (r tokenReferee) use(name string, t createdToken, periodMillis int64) {
	r.try("describe "+name, 3, &kmsg.DescribeDelegationTokenRequest{}, "PrincipalName", "TokenRequesterPrincipalName")
	renewed := r.try("renew "+name, 2, &kmsg.RenewDelegationTokenRequest{HMAC: t.HMAC, RenewTimeMillis: periodMillis}).(*kmsg.RenewDelegationTokenResponse)
	expired := r.try("expire "+name, 1, &kmsg.ExpireDelegationTokenRequest{HMAC: t.HMAC, ExpiryPeriodMillis: periodMillis}).(*kmsg.ExpireDelegationTokenResponse)
	r.responses["renew "+name] += fmt.Sprint(" hours=", max(renewed.ExpiryTimestamp-t.IssueTimestamp, 0)/tokenHour)
	r.responses["expire "+name] += fmt.Sprint(" hours=", max(expired.ExpiryTimestamp-t.IssueTimestamp, 0)/tokenHour)
}

const tokenHour = 3_600_000

func (r tokenReferee) lifecycle() {
	renewer := func(kind string) []kmsg.CreateDelegationTokenRequestRenewer {
		return []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: kind, PrincipalName: "bob"}}
	}
	r.as("alice").issue("renewer of another type", 2, kmsg.CreateDelegationTokenRequest{Renewers: renewer("Group")})
	t := r.issue("create", 1, kmsg.CreateDelegationTokenRequest{Renewers: renewer("User"), MaxLifetimeMillis: 1<<63 - 1})
	for _, user := range []string{"alice", "bob", "eve", "admin"} {
		r.as(user).use("as "+user, t, 2*tokenHour)
	}
	r.try("describe no owners", 1, &kmsg.DescribeDelegationTokenRequest{Owners: []kmsg.DescribeDelegationTokenRequestOwner{}}, "PrincipalName")
	for _, user := range []string{"alice", "bob", "eve"} {
		r.try("describe owner "+user, 2, &kmsg.DescribeDelegationTokenRequest{Owners: []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: user}}}, "PrincipalName")
	}
	r.as("alice").use("for the longest period", t, 1<<63-1)
	r.loginWith("login without tokenauth", t, false)
	r.loginWith("login", t, true)
	r.issue("create with a token", 3, kmsg.CreateDelegationTokenRequest{})
	r.use("with a token", t, -1)
	r.connection = r.dial()
	r.issue("create without login", 3, kmsg.CreateDelegationTokenRequest{})
	r.use("without login", t, -1)
	r.as("admin").use("at once as admin", t, -1)
	r.as("alice").use("for no time", t, 0)
	r.as("alice").use("after expiry", t, tokenHour)
	r.use("at once after expiry", t, -1)
	r.as("alice").use("after removal", t, -1)
	r.loginWith("login after removal", t, true)
}

func (r tokenReferee) otherOwners() {
	grant := func(user string, op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
		r.as("admin").call(3, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}}})
		r.call(3, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{Principal: "User:" + user, Host: "*", ResourceType: resource, ResourceName: name,
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow}}})
		r.as(user)
	}
	forAlice := kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: new("alice"), MaxLifetimeMillis: 3 * tokenHour}
	grant("bob", kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, "User:eve")
	r.issue("create without CreateTokens", 3, forAlice)
	grant("bob", kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, "User:alice")
	t := r.issue("create with CreateTokens", 3, forAlice)
	r.as("bob").use("as requester", t, tokenHour)
	grant("eve", kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, "User:alice")
	r.use("with DescribeTokens", t, -1)
	grant("eve", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, t.TokenID)
	r.use("with Describe", t, -1)
	r.as("alice").use("at once", t, -1)
}
