package server

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"ringlog/internal/base/readysocket"
	"ringlog/server/internal/nodedir"
)

var anonymousSource = "/volumes/" + strings.Repeat("0f", 32) + "/_data"

// newImage lays out the image under a temporary root and enters its working directory. A mount is a path, or
// "source:path". A file is "path=text", or a path that ends with a slash.
func newImage(t *testing.T, mounts string, files ...string) (root string) {
	root = realPath(t.TempDir())
	preset, err := os.ReadFile(containerFile)
	mustSucceed(t, err)
	mountinfo := "1 0 0:1 / / rw - overlay overlay rw\n"
	for mount := range strings.FieldsSeq(anonymousSource + ":/var/lib/ringlog " + mounts) {
		source, point, found := strings.Cut(mount, ":")
		if !found {
			source, point = "/volumes/named/_data", mount
		}
		mountinfo += fmt.Sprintf("2 1 8:1 %s %s rw - ext4 /dev/sda1 rw\n", source, root+point)
	}
	layout := []string{"/var/lib/ringlog/", "/var/lib/kafka/data/", "/bitnami/kafka/data/", imageConfigFile + "=" + string(preset), "/proc/self/mountinfo=" + mountinfo}
	for _, file := range append(layout, files...) {
		path, text, isFile := strings.Cut(file, "=")
		mustSucceed(t, os.MkdirAll(filepath.Dir(root+path), 0o700))
		if isFile {
			mustSucceed(t, os.WriteFile(root+path, []byte(strings.ReplaceAll(text, "ROOT/", root+"/")), 0o600))
		}
	}
	t.Chdir(root + "/var/lib/ringlog")
	return root
}

var containerFile = absolute("../tools/packaging/container.toml")

func imageSources(root, environment string, overrides ...string) Sources {
	variables := strings.Fields(strings.ReplaceAll(environment, "ROOT/", root+"/"))
	return Sources{File: root + imageConfigFile, Environment: append(variables, readysocket.RootVariable+"="+root), Overrides: overrides}
}

// describeImage returns the directory, addresses and warnings of the image's command, without the root.
func describeImage(t *testing.T, root, environment string) string {
	c, err := imageSources(root, environment).Load()
	if err != nil {
		return strings.ReplaceAll("error: "+err.Error(), root, "")
	}
	r, err := c.resolve()
	mustSucceed(t, err)
	listeners, advertised := r.describeListeners()
	text := fmt.Sprintf("dir=%s listeners=%s advertised=%s %v\n", c.DataDir, listeners, advertised, c.Broker)
	// The host names are made up, so their lookups must not depend on this machine's DNS servers.
	withoutLookups, cancel := context.WithCancel(t.Context())
	cancel()
	warnings := c.Warnings(withoutLookups)
	for _, w := range warnings {
		text += fmt.Sprintf("%s: %s; %s\n", w.Setting, w.Problem, w.Remedy)
	}
	return strings.ReplaceAll(text, root, "") + fmt.Sprintf("warnings=%d", len(warnings))
}

func nodeAt(dir string) string {
	return dir + "/" + nodedir.Properties + "=" + identity{clusterID: "c", nodeID: 1, directoryID: [16]byte{1}, formatted: true, readsEnvironment: true}.text()
}

func TestImageChoosesVolume(t *testing.T) {
	const apache, own, none = "/var/lib/kafka/data", "/var/lib/ringlog/data", "warnings=0"
	for name, test := range map[string]struct {
		mounts, environment string
		files, want         []string
	}{
		"Apache":           {mounts: apache, want: []string{"dir=" + apache + " ", none}},
		"its parent":       {mounts: "/var/lib/kafka", want: []string{"dir=" + apache + " ", none}},
		"Bitnami":          {mounts: "/bitnami/kafka", files: []string{"/bitnami/kafka/config/"}, want: []string{"dir=/bitnami/kafka/data ", none}},
		"Bitnami's parent": {mounts: "/bitnami", want: []string{"dir=/bitnami/kafka/data ", none}},
		"Kafka's example":  {mounts: "/tmp/kraft-combined-logs", want: []string{"dir=/tmp/kraft-combined-logs ", none}},
		"placeholders":     {mounts: apache, files: []string{apache + "/lost+found/", apache + "/.gitkeep="}, want: []string{"dir=" + apache + " ", none}},
		"own volume":       {mounts: "/var/lib/ringlog /tmp /bitnami/kafka/config", want: []string{"dir=./data ", none}},
		"found again":      {mounts: apache + " /bitnami", files: []string{nodeAt(apache)}, want: []string{"dir=" + apache + " ", none}},
		"remounted":        {mounts: "/bitnami/kafka", files: []string{nodeAt("/bitnami/kafka")}, want: []string{"dir=/bitnami/kafka ", none}},
		"existing node": {mounts: apache + " /var/lib/ringlog", files: []string{nodeAt(own), apache + "/meta.properties="},
			want: []string{"dir=./data ", "the volume at " + apache + " is not used"}},
		"damaged node": {mounts: apache, files: []string{own + "/logs/"}, want: []string{"dir=./data "}},
		"metadata apart": {mounts: apache, environment: "KAFKA_METADATA_LOG_DIR=ROOT" + apache, files: []string{nodeAt(apache), own + "/logs/"},
			want: []string{"dir=./data "}},
		"two nodes":            {mounts: apache, files: []string{nodeAt(own), nodeAt(apache)}, want: []string{"error: ", own + " and " + apache, "log.dirs"}},
		"two volumes":          {mounts: apache + " /bitnami", want: []string{"error: ", apache + " and /bitnami", "log.dirs"}},
		"Kafka's data":         {mounts: "/bitnami", files: []string{"/bitnami/kafka/data/meta.properties="}, want: []string{"error: ", "Apache Kafka's data", "log.dirs"}},
		"other files":          {mounts: "/var/lib/kafka", files: []string{"/var/lib/kafka/old/"}, want: []string{"error: ", "it has /var/lib/kafka/old"}},
		"no volume":            {want: []string{"dir=./data ", own + " is on no volume", "mount a named volume at /var/lib/ringlog\n"}},
		"set without a volume": {environment: "KAFKA_LOG_DIRS=ROOT/tmp/a", want: []string{"dir=/tmp/a ", "/tmp/a is on no volume; mount"}},
		"set beside a volume": {mounts: apache, environment: "KAFKA_CFG_LOG_DIRS=ROOT/tmp/a",
			want: []string{"dir=/tmp/a ", "is on no volume, and the volume at " + apache + " is not used"}},
		"no volume under containerd": {mounts: fmt.Sprintf("/io.containerd.grpc.v1.cri/containers/%064x/volumes/%064x:/var/lib/ringlog", 10, 11),
			want: []string{"dir=./data ", own + " is on no volume", "mount a persistent volume at /var/lib/ringlog\n"}},
		"a pod's volume":  {mounts: "/kubelet/pods/0f/volumes/kubernetes.io~csi/data/mount:/var/lib/ringlog", want: []string{"dir=./data ", none}},
		"set on a volume": {mounts: apache + " /bitnami /data", environment: "KAFKA_LOG_DIRS=ROOT/data/a", want: []string{"dir=/data/a ", none}},
	} {
		t.Run(name, func(t *testing.T) {
			requireParts(t, describeImage(t, newImage(t, test.mounts, test.files...), test.environment), test.want...)
		})
	}
}

func TestImageAddressesYieldToVariables(t *testing.T) {
	root := newImage(t, "/var/lib/ringlog")
	host, _ := os.Hostname()
	const (
		two    = " KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT"
		voters = " KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093 KAFKA_CONTROLLER_LISTENER_NAMES=C"
		preset = "listeners=PLAINTEXT://0.0.0.0:9092"
	)
	for _, test := range [][2]string{
		{"", preset + " advertised=PLAINTEXT://localhost:9092 "},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:9092", preset + " advertised=PLAINTEXT://k:9092 "},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:29092", preset + ",ADVERTISED://:29092 advertised=PLAINTEXT://k:29092,ADVERTISED://k:29092 "},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:9644", preset + " advertised=PLAINTEXT://k:9644 "},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:443", preset + " advertised=PLAINTEXT://k:443 "},
		{"KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://k:29092", preset + " advertised=PLAINTEXT://k:29092 "},
		{"KAFKA_ADVERTISED_LISTENERS=A://k:1,B://localhost:2" + two, "listeners=A://:1,B://:2 advertised=A://k:1,B://localhost:2 "},
		{"KAFKA_CFG_LISTENERS=PLAINTEXT://:1", "advertised=PLAINTEXT://" + host + ":1 "},
		{"KAFKA_LISTENERS=PLAINTEXT://k:1", "listeners=PLAINTEXT://k:1 advertised= "},
		{"RINGLOG_KAFKA_ADDR=:1", "advertised=PLAINTEXT://localhost:1 "},
		{"KAFKA_LISTENERS=A://0.0.0.0:1,B://0.0.0.0:2 KAFKA_ADVERTISED_LISTENERS=B://k:2" + two, "advertised=A://localhost:1,B://k:2 "},
		{"KAFKA_LISTENERS=C://0.0.0.0:9093,PLAINTEXT://0.0.0.0:1" + voters, "advertised=PLAINTEXT://" + host + ":1 "},
		{"KAFKA_PROCESS_ROLES=controller" + voters, "listeners= advertised= "},
	} {
		requireParts(t, describeImage(t, root, test[0]), test[1], "warnings=0")
	}
}

func TestImageUpgradeKeepsAddresses(t *testing.T) {
	root := newImage(t, "/var/lib/ringlog", nodeAt("/var/lib/ringlog/data"))
	for environment, want := range map[string]string{
		"KAFKA_LISTENERS=PLAINTEXT://:9092":              "advertised=PLAINTEXT://localhost:9092 ",
		"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:29092":      "advertised=PLAINTEXT://localhost:9092 ",
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:19092": "listeners=PLAINTEXT://0.0.0.0:9092 advertised=PLAINTEXT://k:19092 ",
		"KAFKA_ADVERTISED_LISTENERS=A://k:1,B://k:2 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT": "listeners=A://:1,B://:2 ",
	} {
		requireParts(t, describeImage(t, root, environment), want)
	}
}

func TestImageKeepsLoopbackOfAnotherFile(t *testing.T) {
	root := newImage(t, "", imageConfigFile+"=num.partitions = 2")
	requireParts(t, describeImage(t, root, ""), "listeners=PLAINTEXT://127.0.0.1:9092 ")
}

func TestImageReadsMountedFile(t *testing.T) {
	const text = "=log.dirs=ROOT/tmp/a\nnum.partitions=2\nlog.retention.ms=5ms"
	for _, file := range mountedFiles {
		got := describeImage(t, newImage(t, "", file+text), "KAFKA_NUM_PARTITIONS=3")
		requireParts(t, got, "dir=/tmp/a listeners=PLAINTEXT://0.0.0.0:9092 ", "map[log.retention.ms:5 num.partitions:3]")
	}
	got := describeImage(t, newImage(t, "", mountedFiles[0]+text, nodeAt("/var/lib/ringlog/data")), "")
	requireParts(t, got, "dir=./data ", "map[]", mountedFiles[0]+": this node was created by a release that did not read the file")
}

const needsLinux = "the health check uses abstract sockets, which only Linux has; the test runs there"

func TestImageNodeRestartsOnItsVolume(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip(needsLinux)
	}
	for environment, dir := range map[string]string{"": "/bitnami/kafka/data", "KAFKA_LOG_DIRS=ROOT/bitnami/kafka": "/bitnami/kafka"} {
		root := newImage(t, "/bitnami/kafka", mountedFiles[0]+"=num.partitions=2", "/bitnami/kafka/.gitkeep=")
		taken, err := net.Listen("tcp", "127.0.0.1:0")
		mustSucceed(t, err)
		defer taken.Close()
		var clusters []string
		for start := range 3 {
			if start == 2 { // the mounted file must still apply after a repair
				mustSucceed(t, os.Remove(filepath.Join(root+dir, nodedir.Properties)))
				_, err := RebuildIdentity(root+dir, IdentityOptions{ApplyVariables: true})
				mustSucceed(t, err)
			}
			c, err := imageSources(root, environment, "listeners=127.0.0.1:0", "memory=64MiB").Load()
			mustSucceed(t, err)
			c.Logger, c.AdminAddr = slog.New(slog.DiscardHandler), taken.Addr().String() // as if it were the default
			s, err := Start(t.Context(), c)
			mustSucceed(t, err)
			status, err := readysocket.Ask(t.Context(), root)
			mustSucceed(t, s.Shutdown(t.Context()))
			if err != nil || !status.Ready || c.DataDir != root+dir || c.Broker["num.partitions"] != "2" {
				t.Errorf("status %v, %v in %s with %v", status, err, c.DataDir, c.Broker)
			}
			clusters = append(clusters, s.identity.clusterID)
		}
		if _, err := readysocket.Ask(t.Context(), root); err == nil || clusters[0] != clusters[1] || clusters[0] != clusters[2] {
			t.Errorf("after shutdown: %v, clusters %v", err, clusters)
		}
	}
}

func TestDeniedDirectoryNamesItsOwner(t *testing.T) {
	dir := t.TempDir()
	requireParts(t, explainDenied(dir+"/a/b", fs.ErrPermission).Error(), fmt.Sprintf("log.dirs: %s belongs to user %d", dir, os.Geteuid()), "set user: ")
}

// A container that starts without its mounted file still reads the image's own.
func TestImageFileIsNotTheOperators(t *testing.T) {
	for file, want := range map[string]bool{
		"/unrelated=": false,
		imageConfigFile + `=kafka-addr = "localhost:9092"`: true,
		mountedFiles[0] + "=":                              true,
	} {
		c, err := imageSources(newImage(t, "", file), "").Load()
		mustSucceed(t, err)
		if c.hasFile != want {
			t.Errorf("with %s: hasFile is %t", file, c.hasFile)
		}
	}
}
