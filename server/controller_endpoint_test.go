package server

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
)

func TestPeerPortIsNotWeakerThanConfigured(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		node  = "listeners=IN://127.0.0.1:1,C://127.0.0.1:2|peers=1@127.0.0.1:2,2@127.0.0.1:3|controller.listener.names=C|listener.security.protocol.map="
		login = "|listener.name.c.plain.sasl.jaas.config=M required username=node password="
		acls  = "|authorizer.class.name=kafka.security.authorizer.AclAuthorizer"
	)
	for settings, want := range map[string]string{
		"IN:PLAINTEXT,C:PLAINTEXT":                                                     "<nil>",
		"IN:PLAINTEXT,C:SSL,PEER:PLAINTEXT":                                            "needs TLS",
		"IN:SASL_PLAINTEXT,C:PLAINTEXT":                                                "neither authentication",
		"IN:SASL_PLAINTEXT,C:PLAINTEXT" + acls:                                         "<nil>",
		"IN:SASL_PLAINTEXT,C:PLAINTEXT|allow.everyone.if.no.acl.found=true" + acls:     "neither authentication",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + "x;":                                 "<nil>",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"";`:                                "needs a username and password",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"${PASSWORD}";`:                     "unresolved placeholder",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"$(PASSWORD)";`:                     "unresolved placeholder",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"$PASSWORD";`:                       "unresolved placeholder",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"{{ password }}";`:                  "unresolved placeholder",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"controller-password-placeholder";`: "unresolved placeholder",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT" + login + `"$Ax7{{";`:                          "<nil>",
		"IN:PLAINTEXT,C:SASL_PLAINTEXT|ringlog.peer.principals=CN=a" + login + "x;":    "no effect without TLS",
		"IN:SASL_SSL,C:SASL_PLAINTEXT|inter.broker.listener.name=IN" + login + "x;":    "both metadata and replication",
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

func TestOnlyAControllerListenerWithoutAListAdmitsOtherSubjects(t *testing.T) {
	t.Chdir(t.TempDir())
	ca, err := devcert.Issue("ca", "ca", time.Now().Add(time.Hour), nil)
	mustSucceed(t, err)
	_, err = devcert.Issue("node", "node", time.Now().Add(time.Hour), ca)
	mustSucceed(t, err)
	const (
		node  = "peers=1@127.0.0.1:2,2@127.0.0.1:3|ssl.keystore.location=node|ssl.truststore.location=ca|ssl.client.auth=required|"
		named = "listeners=IN://127.0.0.1:1,C://127.0.0.1:2|controller.listener.names=C|listener.security.protocol.map=IN:PLAINTEXT,"
		list  = "|ringlog.peer.principals=CN=node"
	)
	for settings, want := range map[string]bool{
		named + "C:SSL": true,
		named + "C:SSL|authorizer.class.name=kafka.security.authorizer.AclAuthorizer" + list: false,
		named + "C:SASL_SSL,PEER:SSL" + list:                                                 false,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEER:SSL":                        false,
	} {
		config, err := Sources{Overrides: strings.Split(node+settings, "|")}.Load()
		mustSucceed(t, err)
		r, err := config.resolve()
		mustSucceed(t, err)
		handshake, err := r.peerTLS.GetConfigForClient(&tls.ClientHelloInfo{})
		if mustSucceed(t, err); (handshake.VerifyConnection == nil) != want {
			t.Errorf("%s: other subjects are admitted: %t", settings, !want)
		}
	}
}

func TestUnmetSettingsOfBitnamiAreWarnings(t *testing.T) {
	keystore, truststore := certificateSettings(t, time.Hour)
	for protocol, want := range map[string]bool{"SASL_SSL": true, "SSL": false} {
		config, err := Sources{Environment: []string{"KAFKA_CLIENT_USERS=user1"},
			Overrides: strings.Fields("listeners=" + protocol + "://127.0.0.1:1 ssl.client.auth=required " + keystore + truststore)}.Load()
		mustSucceed(t, err)
		for _, name := range []string{"ssl.client.auth", "KAFKA_CLIENT_USERS"} {
			if slices.ContainsFunc(config.Warnings(t.Context()), func(w SettingWarning) bool { return w.Setting == name && w.Severe }) != want {
				t.Errorf("%s: a warning about %s: %t", protocol, name, !want)
			}
		}
	}
}
