package devcluster

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/devcert"
)

const (
	brokerProperties = `listener.security.protocol.map=PEER:SSL
ssl.keystore.location=%[1]s/broker.pem
ssl.truststore.location=%[1]s/ca.pem
ringlog.peer.principals=CN=broker
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
ringlog.bootstrap.user=admin:%[2]s
`
	clientProperties = `security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%[1]s/ca.pem
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="%[2]s";
`
)

// secure turns on TLS, SASL and ACLs if that is wanted, or was when the cluster last ran.
func (c *Cluster) secure(dir string, wanted bool) error {
	dir = filepath.Join(dir, "security")
	path := filepath.Join(dir, "client.properties")
	_, err := os.Stat(path)
	if os.IsNotExist(err) && wanted {
		err = writeSecrets(dir)
	} else if err != nil && !wanted {
		return nil
	}
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		n.Argv[slices.Index(n.Argv, "--kafka-addr")+1] = "SASL_SSL://" + n.Kafka
	}
	for _, n := range c.all() {
		n.Argv = append(n.Argv, "--config", filepath.Join(dir, "server.properties"))
	}
	c.ClientConfig = path
	c.auth, err = clientauth.Load(path, nil)
	return err
}

func writeSecrets(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	expires, password := time.Now().AddDate(10, 0, 0), rand.Text()
	ca, err := devcert.Issue(filepath.Join(dir, "ca.pem"), "Ringlog development CA", expires, nil)
	if err != nil {
		return err
	}
	for _, name := range []string{"broker", "client"} {
		if _, err := devcert.Issue(filepath.Join(dir, name+".pem"), name, expires, ca); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "server.properties"), fmt.Appendf(nil, brokerProperties, dir, password), 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "client.properties"), fmt.Appendf(nil, clientProperties, dir, password), 0o600)
}
