package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestPeerPortIsNotWeakerThanConfigured(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		node  = "listeners=IN://127.0.0.1:1,C://127.0.0.1:2|peers=1@127.0.0.1:2,2@127.0.0.1:3|controller.listener.names=C|listener.security.protocol.map="
		login = "|listener.name.c.plain.sasl.jaas.config=M required username=node password="
		acls  = "|authorizer.class.name=kafka.security.authorizer.AclAuthorizer"
	)
	for settings, want := range map[string]string{
		"IN:PLAINTEXT,C:PLAINTEXT":                                                  "<nil>",
		"IN:PLAINTEXT,C:SSL,PEER:PLAINTEXT":                                         "needs TLS",
		"IN:SASL_PLAINTEXT,C:PLAINTEXT":                                             "neither authentication",
		"IN:SASL_PLAINTEXT,C:PLAINTEXT" + acls:                                      "<nil>",
		"IN:SASL_PLAINTEXT,C:PLAINTEXT|allow.everyone.if.no.acl.found=true" + acls:  "neither authentication",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + "x;":                              "<nil>",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"";`:                             "needs a username and password",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"${PASSWORD}";`:                  "unresolved placeholder",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT|ringlog.peer.principals=CN=a" + login + "x;": "no effect without TLS",
		"IN:SASL_SSL,C:SASL_PLAINTEXT|inter.broker.listener.name=IN" + login + "x;": "both metadata and replication",
	} {
		config, err := Sources{Overrides: strings.Split(node+settings, "|")}.Load()
		if err == nil {
			r, _ := config.resolve()
			err = r.toolsOff
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", settings, err, want)
		}
	}
}
