package deploytest

import (
	"strings"
	"testing"

	"ringlog/test/kit/podman"
)

// buildDockerfile runs both stages. The golang image is replaced by Debian with this machine's toolchain and caches.
func buildDockerfile(t *testing.T) (image string) {
	image = "localhost/dockerfile"
	if _, err := podman.Try("image", "exists", image); err == nil {
		return image
	}
	shell(t, `cp "$1" "$2/base.tar"
		mkdir -p "$2/etc/ssl/certs"
		cat /usr/share/ca-certificates/mozilla/*.crt >"$2/etc/ssl/certs/ca-certificates.crt"
		tar -rf "$2/base.tar" -C "$2" ./etc/ssl/certs/ca-certificates.crt
		podman import --change ENV=PATH=/usr/local/go/bin:/usr/bin "$2/base.tar" "$(awk '/AS build$/ {print $2}' Dockerfile)"
		podman build --pull-never --layers=false --network=none --format=docker --tag "$3" --volume "$(go env GOROOT):/usr/local/go:ro" \
			--volume "$(command -v make):/usr/bin/make:ro" \
			--volume "$(go env GOMODCACHE):/root/go/pkg/mod:ro" --volume "$(go env GOCACHE):/root/.cache/go-build" .`, debian, t.TempDir(), image)
	return image
}

// describe lists an image's configuration and files. It omits the contents of the binary, in which a release sets the version.
func describe(t *testing.T, image string) string {
	description := shell(t, `cd "$(podman image mount "$1")"
		find . -mindepth 1 -printf '%p %M %U:%G\n' | sort
		find etc -type f | sort | xargs sha256sum
		cd /; podman image unmount "$1" >/dev/null`, image)
	for _, field := range strings.Fields("User Env WorkingDir Volumes ExposedPorts Entrypoint Cmd StopSignal") {
		description += "\n" + field + " " + inspect(t, image, "json .Config."+field)
	}
	return description
}

func TestImageArchiveMatchesDockerfile(t *testing.T) {
	useRelease(t)
	want := describe(t, buildDockerfile(t))
	for _, layout := range []string{"docker-archive", "oci-archive"} {
		podman.Run(t, "rmi", "--force", inspect(t, releaseImage, ".Id"))
		shell(t, `cd "$1"; podman pull "$2:$(echo *.oci.tar)"`, dist, layout)
		expect(t, layout, describe(t, releaseImage), want)
		if layout == "docker-archive" { // Podman reads no health check from the other
			expect(t, "health check", inspect(t, releaseImage, "json .HealthCheck"), inspect(t, buildDockerfile(t), "json .HealthCheck"))
		}
		if got := podman.Run(t, "run", "--rm", releaseImage, "version"); !strings.Contains(got, version) {
			t.Errorf("%s: version %q", layout, got)
		}
	}
}

// The other tests override the number with VERSION.
func TestDockerfileHasReleaseNumber(t *testing.T) {
	useRelease(t)
	got, _, _ := strings.Cut(podman.Run(t, "run", "--rm", buildDockerfile(t), "version"), "\n")
	expect(t, "version", got, "ringlog v"+shell(t, "cat cmd/ringlog/VERSION"))
}

// The volume passes between both I/O backends.
func TestKilledContainerKeepsAcknowledgedRecords(t *testing.T) {
	useRelease(t)
	startBroker(t, releaseImage)
	w := startWorkload(t, address)
	for _, flags := range [][]string{{withProfile, "--init"}, {withProfile, "--read-only", "--read-only-tmpfs=false", "--cap-drop=all"}, nil} {
		podman.Run(t, "kill", "broker")
		expect(t, "exit code", podman.Run(t, "wait", "broker"), "137")
		podman.Run(t, "rm", "broker")
		startBroker(t, releaseImage, flags...)
		w.awaitProgress(t)
	}
	w.verify(t)
	stopCleanly(t, "broker")
}
