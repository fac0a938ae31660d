package clienttest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
	"ringlog/internal/base/porttest"
	kit "ringlog/test/kit/kerberostest"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/mirrortest"
)

const (
	trustedRealm = "AD.TEST"
	realmConfig  = "%s = {\nkdc = %s\nkdc_listen = %[2]s\nkdc_tcp_listen = %[2]s\ndatabase_name = %s/db\nkey_stash_file = %[3]s/stash\n}\n"
	gssapiClient = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\n"
	kcatClient   = gssapiClient + "sasl.kerberos.min.time.before.relogin=0\nbroker.address.family=v4\n"
)

// expectProgram checks the success and the output of a program of the system.
func expectProgram(t *testing.T, succeeds bool, want, program string, arguments ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if output, err := exec.CommandContext(ctx, program, arguments...).CombinedOutput(); (err == nil) != succeeds || !strings.Contains(string(output), want) {
		t.Errorf("%s %q: %v, want %q in:\n%s", program, arguments, err, want, output)
	}
}

func kadmin(t *testing.T, realm, command string) {
	t.Helper()
	expectProgram(t, true, "", "kadmin.local", strings.Fields("-r "+realm+" "+command)...)
}

// startKDC runs MIT's KDC on loopback, with the user carol in the broker's realm and in a trusted one.
func startKDC(t *testing.T) {
	requireClient(t, java("java", ""))
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	for _, program := range []string{"krb5kdc", "kadmin.local", "kinit", "kcat"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf(noClient, program)
		}
	}
	address := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
	useKerberosConfig(t, kit.Config+"[domain_realm]\nlocalhost = "+kit.Realm+"\n[logging]\ndefault = FILE:"+t.TempDir()+"/log\n[realms]\n"+
		fmt.Sprintf(realmConfig, kit.Realm, address, t.TempDir())+fmt.Sprintf(realmConfig, trustedRealm, address, t.TempDir()))
	t.Setenv("KRB5_KDC_PROFILE", os.Getenv("KRB5_CONFIG"))
	t.Setenv("KRB5CCNAME", "FILE:"+t.TempDir()+"/cache")
	for _, realm := range []string{kit.Realm, trustedRealm} {
		expectProgram(t, true, "", "kdb5_util", "-r", realm, "create", "-s", "-P", "master")
		kadmin(t, realm, "addprinc +requires_preauth -pw secret carol")
		kadmin(t, realm, "addprinc -pw trust krbtgt/"+kit.Realm+"@"+trustedRealm)
	}
	kadmin(t, kit.Realm, "addprinc -randkey "+kit.Service)
	kadmin(t, kit.Realm, "addprinc -randkey HTTP/localhost")
	kdc := exec.CommandContext(t.Context(), "krb5kdc", "-n", "-r", kit.Realm, "-r", trustedRealm)
	check(t, kdc.Start())
	t.Cleanup(func() { _ = kdc.Wait() })
	poll := time.Tick(20 * time.Millisecond)
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); <-poll {
		if conn, err := net.Dial("tcp", address); err == nil {
			conn.Close()
			return
		}
	}
	t.Fatal("the KDC did not start")
}

func TestKerberosWithKDC(t *testing.T) {
	startKDC(t)
	keytab := t.TempDir() + "/carol.keytab"
	kadmin(t, kit.Realm, "ktadd -norandkey -k "+keytab+" carol")
	for _, product := range []string{"ringlog", "kafka"} {
		t.Run(product, func(t *testing.T) {
			b := startKerberosBroker(t, product)
			b.checkMintedTickets(t)
			check(t, os.Remove(b.keytab))
			kadmin(t, kit.Realm, "ktadd -k "+b.keytab+" "+kit.Service+" HTTP/localhost")
			b.CreateTopic("secured", 1)
			b.checkClients(t, keytab)
			b.checkMirror(t, keytab)
		})
	}
}

// By default Java does not ask for mutual authentication, so its logins need a majority of the voters.
func TestKerberosInClusterWithStoppedNode(t *testing.T) {
	startKDC(t)
	keytab, ports := t.TempDir()+"/keytab", porttest.Take(t, 3)
	kadmin(t, kit.Realm, "ktadd -k "+keytab+" "+kit.Service+" carol")
	cluster := must(devcluster.New(devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3, BasePort: ringlogtest.ClusterPorts(t),
		Settings: []string{"ringlog.journal.bytes=4MiB", "sasl.enabled.mechanisms=GSSAPI", "sasl.kerberos.service.name=kafka",
			"listener.name.sasl_plaintext.gssapi.sasl.jaas.config=" + keytabLogin(kit.Service, keytab) + ";"},
	}))
	t.Cleanup(cluster.Kill)
	for i, node := range cluster.Nodes {
		node.Argv = append(node.Argv, "--kafka-addr", fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://localhost:%d", node.Kafka, ports[i]))
	}
	check(t, cluster.Start(t.Context()))
	check(t, cluster.AwaitInSync(t.Context()))
	check(t, cluster.Nodes[0].Stop())
	file := kit.WriteFile(t, gssapiClient+"sasl.jaas.config="+keytabLogin("carol", keytab)+";")
	for i, step := range []tool{
		{"TopicCommand", "--create --topic secured --replication-factor 2", 0, []string{"Created"}},
		{"TopicCommand", "--list", 0, []string{"secured"}},
	} {
		runTools(t, []tool{step}, "--bootstrap-server", fmt.Sprint("localhost:", ports[1+i]), "--command-config", file)
	}
}

func TestKerberosWrongPasswordDoesNotLockAccount(t *testing.T) {
	startKDC(t)
	kadmin(t, kit.Realm, "addpol -maxfailure 3 lockout")
	kadmin(t, kit.Realm, "modprinc -policy lockout carol")
	for _, password := range []string{"wrong", "wrong", "wrong", "wrong", "secret"} {
		client := must(kerberos.NewMechanism(kerberos.EnvironmentOf(os.Environ()), kerberos.Credentials{Principal: "carol", Password: password}, "kafka"))
		if _, _, err := client.Authenticate(t.Context(), "localhost:0"); (err == nil) != (password == "secret") {
			t.Errorf("%s: %v", password, err)
		}
	}
}

func TestKerberosRequiringMutualAuthentication(t *testing.T) {
	startKDC(t)
	b := startKerberosBroker(t, "ringlog", "ringlog.kerberos.mutual.only=true")
	check(t, os.Remove(b.keytab))
	kadmin(t, kit.Realm, "ktadd -k "+b.keytab+" "+kit.Service+" carol")
	b.CreateTopic("secured", 1)
	expectProgram(t, true, "", "kinit", "-kt", b.keytab, "carol")
	expectProgram(t, true, "secured", "kcat", "-L", "-b", b.address, "-F", kit.WriteFile(t, kcatClient))
	for mutual, want := range map[string]tool{
		"": {"TopicCommand", "--list", 1, []string{"authentication failed", "javax.security.sasl.server.authentication=true"}},
		"javax.security.sasl.server.authentication=true": {"TopicCommand", "--list", 0, []string{"secured"}},
	} {
		file := kit.WriteFile(t, gssapiClient+"sasl.jaas.config="+keytabLogin("carol", b.keytab)+";\n"+mutual)
		runTools(t, []tool{want}, "--bootstrap-server", b.address, "--command-config", file)
	}
}

func (b *kerberosBroker) checkClients(t *testing.T, keytab string) {
	javaLogin := "sasl.jaas.config=" + keytabLogin("carol", keytab) + ";"
	cli := func(succeeds bool, want, settings string) {
		t.Helper()
		expectProgram(t, succeeds, want, ringlogtest.Binary(t), "topic", "list", "--brokers", b.address, "--command-config", kit.WriteFile(t, gssapiClient+settings))
	}
	kcat := func(succeeds bool, want string, arguments ...string) {
		t.Helper()
		file := kit.WriteFile(t, kcatClient)
		expectProgram(t, succeeds, want, "kcat", append([]string{"-F", file, "-b", b.address, "-t", "secured"}, arguments...)...)
	}
	expectProgram(t, true, "", "kdestroy")
	cli(false, "connecting to "+b.address+": cannot get a Kerberos ticket", "")
	expectProgram(t, true, "", "kinit", "-kt", keytab, "carol")
	kcat(true, "", "-P", kit.WriteFile(t, "hello"))
	kcat(false, "SASL authentication error", "-L", "-X", "sasl.kerberos.service.name=HTTP")
	cli(true, "secured", "")
	cli(true, "secured", "sasl.jaas.config="+jaas.KerberosModule+" required useTicketCache=true;")
	cli(true, "secured", "sasl.username=carol\nsasl.password=secret")
	cli(true, "secured", "sasl.username=carol@"+trustedRealm+"\nsasl.password=secret")
	cli(false, "PREAUTH_FAILED", "sasl.username=carol\nsasl.password=wrong")
	cli(false, "belongs to", "sasl.kerberos.principal=dave")
	cli(false, "uthentication failed", "sasl.kerberos.service.name=HTTP")
	for _, cipher := range []string{"aes128-cts", "aes128-sha2", "aes256-sha2", "aes256-cts"} {
		kadmin(t, kit.Realm, "ktadd -e "+cipher+":normal -k "+b.keytab+" "+kit.Service)
		kadmin(t, kit.Realm, "setstr "+kit.Service+" session_enctypes "+cipher)
		kcat(true, "hello", "-C", "-c1") // with a ticket for the previous key
		expectProgram(t, true, "", "kinit", "-kt", keytab, "carol")
		kcat(true, "hello", "-C", "-c1")
		cli(true, "secured", javaLogin)
	}
	runTools(t, []tool{{"TopicCommand", "--list", 0, []string{"secured"}}}, "--bootstrap-server", b.address, "--command-config", kit.WriteFile(t, gssapiClient+javaLogin))
}

// checkMirror copies to a broker that takes its keytab from a JAAS file, and reads the copy with the native protocol.
func (b *kerberosBroker) checkMirror(t *testing.T, keytab string) {
	file := kit.WriteFile(t, gssapiClient+"bootstrap.servers="+b.address+"\nsasl.kerberos.principal=carol\nsasl.kerberos.keytab="+keytab)
	t.Setenv("KAFKA_OPTS", "-D"+jaas.FileProperty+"="+kit.WriteFile(t, "KafkaServer {"+keytabLogin(kit.Service, b.keytab)+";};"))
	native := fmt.Sprint("localhost:", porttest.Take(t, 1)[0])
	target := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "ringlog.mirror.client.files=" + file,
		"--native-addr", native, "--set", "listener.security.protocol.map=NATIVE:SASL_PLAINTEXT", "--set", "sasl.enabled.mechanisms=GSSAPI"}})
	site := mirrortest.NewSite(t, ringlogtest.Binary(t), target.Address)
	site.Mirror("create", "--source", b.address, "--topics", "secured")
	site.AwaitEnd("secured", 1)
	expectProgram(t, true, "hello", ringlogtest.Binary(t), "consume", "secured", "--protocol", "native", "--brokers", native, "--native-addr", native, "-n", "1", "--command-config", file)
}
