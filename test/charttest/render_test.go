package charttest

import (
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestManifestKeepsReleasedNodes(t *testing.T) {
	identity := func(path string) container {
		c := objectsOf(t, read(t, path), "StatefulSet")[0].Spec.Template.Spec.Containers[0]
		c.Rest = nil
		return c
	}
	if got, want := identity(manifestPath), identity(releasedPath); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// A pod must stay unready while clients may dial its previous address. The delay is the probe's because evictions
// ignore minReadySeconds, and so do the rollouts of parallel pods in older versions of Kubernetes.
func TestReadinessOutlastsCachedAddresses(t *testing.T) {
	const coreDNSCache, jvmCache = 30, 30
	documents := strings.Split(read(t, manifestPath), "---\n")
	var set struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Readiness struct {
							Delay int `yaml:"initialDelaySeconds"`
						} `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	must(t, yaml.Unmarshal([]byte(documents[len(documents)-1]), &set))
	if delay := set.Spec.Template.Spec.Containers[0].Readiness.Delay; delay < coreDNSCache+jvmCache {
		t.Errorf("a pod can be ready after %d s, but its old address is cached for %d s", delay, coreDNSCache+jvmCache)
	}
}

func TestNotes(t *testing.T) {
	useTools(t)
	const external = "externalAccess: {enabled: true, allowAnonymous: true, "
	for _, c := range []struct{ values, want, unwanted string }{
		{"{}", "rollout status statefulset ringlog\n", "From outside"},
		{"controller: {replicaCount: 3}", "rollout status statefulset ringlog ringlog-controller\n", "delete pod"},
		{"updateStrategy: {type: OnDelete}", "delete pod", "rollout status"},
		{external + "type: NodePort}", "port 31090 + N on the host of ringlog-N", "$("},
		{external + "type: NodePort, hosts: [a, b, c]}", "a:31090,b:31091,c:31092", "hostIP"},
		{external + "domain: d}", "ringlog-0.d:9094,ringlog-1.d:9094,ringlog-2.d:9094", "hostIP"},
	} {
		output, err := run(t, c.values, "helm", "install", "ringlog", chart, "--dry-run=client", "--values=-")
		must(t, err)
		_, notes, _ := strings.Cut(output, "\nNOTES:\n")
		if !strings.Contains(notes, c.want) || strings.Contains(notes, c.unwanted) {
			t.Errorf("%s: want notes with %q and without %q, got:\n%s", c.values, c.want, c.unwanted, notes)
		}
	}
}

func TestLintAndSchemas(t *testing.T) {
	useTools(t)
	conform := func(manifest string) error {
		_, err := run(t, manifest, "kubeconform", "-strict", "-schema-location", tools+"schemas/{{.ResourceKind}}.json")
		return err
	}
	all := read(t, manifestPath)
	wantError(t, conform(strings.ReplaceAll(all, "fsGroup:", "fsGrup:")), "fsGrup")
	for _, values := range []string{profile("default"), profile("full"), profile("sasl"), profile("certificates"), "--values=testdata/scheduling.yaml"} {
		_, err := run(t, "", "helm", "lint", "--strict", "--kube-version=1.35.0", chart, values)
		must(t, err)
		all += render(t, values)
	}
	must(t, conform(all))
}

func TestAlertsComeFromMonitoring(t *testing.T) {
	useTools(t)
	var want struct{ Groups []alertGroup }
	must(t, yaml.Unmarshal([]byte(read(t, root+"monitoring/alerts.yaml")), &want))
	rules := want.Groups[0].Rules
	want.Groups[0].Rules = rules[1:]
	manifest := render(t, profile("full"), "--set=metrics.prometheusRule.disabled={"+rules[0].Alert+"}")
	if got := objectsOf(t, manifest, "PrometheusRule")[0].Spec.Groups; !reflect.DeepEqual(got, want.Groups) {
		t.Errorf("the alerts differ: %v", got)
	}
}

func TestRenderedValues(t *testing.T) {
	useTools(t)
	render(t, `--set=config.ringlog\.discard\.last\.copies=true,updateStrategy.type=OnDelete`)
	manifest := render(t, profile("full"), "--values=testdata/scheduling.yaml", `--set-json=removeSecurity={"tls":20270101,"sasl":2}`)
	for _, want := range []string{
		"ringlog.keep.security=true", "ringlog.remove.security=sasl:2,tls:20270101",
		"log.retention.ms=1209600000", "auto.create.topics.enable=false", "subPathExpr: $(ZONE_LABEL)",
		"whenUnsatisfiable: DoNotSchedule", `storageClassName: ""`, "image: registry.test/ringlog:1.10", "priorityClassName: high",
		`RINGLOG_ADMIN, value: "https://$(POD_NAME).ringlog.$(POD_NAMESPACE).svc:9644"`,
	} {
		if !strings.Contains(manifest, want) {
			t.Errorf("the output lacks %s", want)
		}
	}
}

func TestMemoryBudgetFitsTheLimit(t *testing.T) {
	useTools(t)
	for _, c := range []struct {
		budget, resources string
		fits              bool
	}{
		{"4GiB", "{}", false},
		{"2Gi", "{}", false},
		{"1920MiB", "{}", true},
		{"1921 MiB", "{}", false},
		{"1.9G", "{}", false},
		{"2GB", "{}", true},
		{"1TB", "{limits: {memory: 1Ti}}", true},
		{"1GiB", "{limits: {memory: 512Mi}}", false},
		{"1GiB", "{limits: {memory: 1.2G}}", false},
		{"1GiB", "{limits: {memory: 1.2Gi}}", true},
		{"1GiB", "{limits: {memory: 1073741824}}", false},
		{"1GiB", "{limits: {memory: 2147483648}}", true},
		{"1GiB", "{limits: {memory: '1e9'}}", false},
		{"1GiB", "{limits: {memory: 1073741824000m}}", false},
		{"64GiB", "{limits: {memory: null, cpu: 2}}", true},
		{"64GiB", "{limits: null}", true},
		{"64GiB", "null", true},
	} {
		_, err := template(t, "broker: {memory: "+c.budget+", resources: "+c.resources+"}")
		if (err == nil) != c.fits || err != nil && !strings.Contains(err.Error(), "half of the limit") {
			t.Errorf("budget %s, resources %s: got %v, want it to fit: %v", c.budget, c.resources, err, c.fits)
		}
	}
}

func TestSecurityBeforeFinalization(t *testing.T) {
	useTools(t)
	manifest := render(t, profile("sasl"), "--set=tls.enabled=true,tls.existingSecret=s,keepSecurity=false,removeSecurity.certificates=1")
	for text, want := range map[string]bool{"ringlog.keep.security=false": true, "ringlog.keep.security=true": false, "ringlog.remove.security": false, "peer.ssl.client.auth=required": true} {
		if strings.Contains(manifest, text) != want {
			t.Errorf("the output has %s: %v, want %v", text, !want, want)
		}
	}
}

func TestMistakesAreRejected(t *testing.T) {
	useTools(t)
	const (
		sasl     = "sasl: {enabled: true, existingSecret: s}\n"
		external = sasl + "externalAccess: {enabled: true, "
	)
	for _, c := range [][2]string{
		{"replicas: 5", "replicas"},
		{"sasl: {enable: true}", "enable"},
		{"tls: {enabled: 'false'}", "boolean"},
		{"image: {tag: 1.10}", "string"},
		{"broker: {persistence: {size: 50GB}}", "size"},
		{"broker: {replicaCount: null}", "replicaCount"},
		{"controller: {replicaCount: 2}", "replicaCount"},
		{"fullnameOverride: a.b", "DNS label"},
		{"sasl: {existingSecret: s}", "both sasl.enabled"},
		{"tls: {enabled: true}", "both tls.enabled"},
		{"tls: {requireClientCertificate: true}", "needs tls.enabled"},
		{"superUsers: ['User:a']", "needs sasl.enabled"},
		{"tls: {enabled: true, existingSecret: s, requireClientCertificate: true}", "nobody could"},
		{"removeSecurity: {sasl: 0}", "removeSecurity"},
		{"removeSecurity: {ssl: 1}", "ssl"},
		{"config: {ringlog.remove.security: 'tls:1'}", "use removeSecurity"},
		{"config: {ringlog.keep.security: false}", "use keepSecurity"},
		{"config: {ringlog.discard.last.copies: true}", "one startup"},
		{"sasl: {mechanisms: [PLAIN]}", "must include"},
		{"sasl: {enabled: true, existingSecret: s, mechanisms: [PLAIN, SCRAM-SHA-512]}", "other than SCRAM"},
		{sasl + "metrics: {serviceMonitor: {enabled: true}}", "needs a login"},
		{"metrics: {prometheusRule: {enabled: true, disabled: [Down]}}", "unknown alerts"},
		{"networkPolicy: {enabled: false, kafkaFrom: [podSelector: {}]}", "networkPolicy.enabled"},
		{"networkPolicy: {enabled: false, clientNamespaces: [shop]}", "networkPolicy.enabled"},
		{"networkPolicy: {clientNamespaces: ['shop,billing']}", "clientNamespaces"},
		{"externalAccess: {enabled: true, domain: d}", "admit anybody"},
		{external + "}", "either"},
		{external + "hosts: [a]}", "each broker"},
		{external + "hosts: [a, b, a]}", "same address"},
		{external + "type: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]}", "type LoadBalancer"},
		{"rack: {enabled: true}", "topology.kubernetes.io/zone"},
		{"broker: {decommissioned: [2]}", "still includes"},
		{"broker: {persistence: {disks: 2, drained: [1]}}", "still includes"},
		{"extraEnvVars: [{name: KAFKA_LISTENERS, value: x}]", "reserved"},
		{"extraVolumeMounts: [{name: x, mountPath: /var/lib/ringlog/logs}]", "hide stored data"},
		{"config: {num.partitons: 3}", "not a name"},
		{"config: {LOG_DIRS: /tmp}", "not a name"},
		{"config: {log.retention.ms: 9223372036854775807}", "log.retention.ms"},
		{"broker: {config: {log.dirs: /tmp}}", "use broker.persistence"},
		{"controller: {config: {num.partitions: 3}}", "needs dedicated"},
		{sasl + "config: {listener.security.protocol.map: 'PEER:PLAINTEXT'}", "set by the chart"},
		{sasl + "config: {authorizer.class.name: ''}", "use sasl"},
		{sasl + "config: {listener.name.admin.sasl.enabled.mechanisms: PLAIN}", "only the listeners"},
		{"config: {sasl.oauthbearer.expected.issuer: x}", "needs sasl.enabled"},
		{sasl + "config: {listener.name.internal.plain.sasl.jaas.config: x}", "use secretConfig"},
		{"config: {schema-registry: 'https://a:b@registry.test'}", "use secretConfig"},
		{"config: {io: auto}\nsecretConfig: {io: {name: a, key: b}}", "also in"},
	} {
		_, err := template(t, c[0], "--kube-version=1.34.0")
		if err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: want an error with %q, got %v", c[0], c[1], err)
		}
	}
}
