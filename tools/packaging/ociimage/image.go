package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

const brokerUser = 10001

// The creation time is fixed, so that equal inputs give equal archives.
const configFormat = `{
  "created": "1970-01-01T00:00:00Z",
  "os": "linux",
  "architecture": %q,
  "rootfs": {"type": "layers", "diff_ids": [%q]},
  "history": [{"created": "1970-01-01T00:00:00Z", "created_by": "make dist"}],
  "config": {
    "User": "%[3]d:%[3]d",
    "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "RINGLOG_IMAGE_ROOT=/"],
    "WorkingDir": "/var/lib/ringlog",
    "Volumes": {"/var/lib/ringlog": {}},
    "ExposedPorts": {"9092/tcp": {}},
    "Healthcheck": {"Test": ["CMD", "/usr/bin/ringlog", "ready"], "Interval": 5000000000, "Timeout": 15000000000, "StartPeriod": 300000000000, "Retries": 3},
    "Entrypoint": ["/usr/bin/ringlog"],
    "Cmd": ["serve", "--config", "/etc/ringlog/ringlog.toml"]
  }
}`

// kafkaDirectories are those of image-dirs.sh, each after its parent.
var kafkaDirectories = []string{
	"bitnami", "bitnami/kafka", "bitnami/kafka/data", "home/appuser", "opt/bitnami/kafka", "opt/kafka", "tmp/kafka-logs",
	"tmp/kraft-broker-logs", "tmp/kraft-combined-logs", "tmp/kraft-controller-logs", "var/lib/kafka", "var/lib/kafka/data", "var/log/kafka",
}

var invalidInTag = regexp.MustCompile(`[^\w.-]`)

type image struct {
	version, arch                string
	binary, certificates, config []byte
}

func (i *image) write(w io.Writer) error {
	var compressed bytes.Buffer
	zip, diffID := gzip.NewWriter(&compressed), sha256.New()
	entries := []entry{
		file("etc/ringlog/ringlog.toml", i.config),
		file("etc/ssl/certs/ca-certificates.crt", i.certificates),
		{path: "usr/bin/ringlog", mode: 0o755, content: i.binary},
		{path: "tmp/", mode: 0o1777},
		{path: "var/lib/ringlog/", mode: 0o777, owner: brokerUser},
	}
	for _, dir := range kafkaDirectories {
		entries = append(entries, entry{path: dir + "/", mode: 0o777})
	}
	err := writeTar(io.MultiWriter(zip, diffID), entries)
	if err := errors.Join(err, zip.Close()); err != nil {
		return err
	}
	layer := blob(compressed.Bytes())
	config := blob(fmt.Appendf(nil, configFormat, i.arch, fmt.Sprintf("sha256:%x", diffID.Sum(nil)), brokerUser))
	manifest := blob(fmt.Appendf(nil, `{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{%s},"layers":[{%s}]}`,
		descriptor(config, "config.v1+json"), descriptor(layer, "layer.v1.tar+gzip")))
	name := "ringlog:" + invalidInTag.ReplaceAllString(i.version, "_")
	// containerd finds an image only under the expanded form of its name.
	index := fmt.Appendf(nil, `{"schemaVersion":2,"manifests":[{%s,"annotations":{"org.opencontainers.image.ref.name":%q,"io.containerd.image.name":%q}}]}`,
		descriptor(manifest, "manifest.v1+json"), name, "docker.io/library/"+name)
	return writeTar(w, []entry{
		file("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)),
		file("index.json", index),
		file("manifest.json", fmt.Appendf(nil, `[{"Config":%q,"RepoTags":[%q],"Layers":[%q]}]`, config.path, name, layer.path)),
		manifest, config, layer,
	})
}

// entry is a file, or a directory if its path ends with a slash.
type entry struct {
	path    string
	mode    int64
	owner   int
	content []byte
}

func file(path string, content []byte) entry { return entry{path: path, mode: 0o644, content: content} }

func blob(content []byte) entry {
	return file(fmt.Sprintf("blobs/sha256/%x", sha256.Sum256(content)), content)
}

// descriptor returns the JSON members that refer to a blob.
func descriptor(blob entry, kind string) string {
	return fmt.Sprintf(`"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%x","size":%d`, kind, sha256.Sum256(blob.content), len(blob.content))
}

// writeTar writes each entry after its parent directories.
func writeTar(w io.Writer, entries []entry) error {
	archive, written := tar.NewWriter(w), map[string]bool{}
	for _, e := range entries {
		for end, c := range strings.TrimSuffix(e.path, "/") {
			if parent := e.path[:end+1]; c == '/' && !written[parent] {
				written[parent] = true
				if err := archive.WriteHeader(&tar.Header{Name: parent, Mode: 0o755}); err != nil {
					return err
				}
			}
		}
		written[e.path] = true
		if err := archive.WriteHeader(&tar.Header{Name: e.path, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.content))}); err != nil {
			return err
		}
		if _, err := archive.Write(e.content); err != nil {
			return err
		}
	}
	return archive.Close()
}
