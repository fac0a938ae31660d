// Package deploytest runs the image, the compose file and the Debian package under Podman. `make deploy-test`
// installs what it needs and runs it.
package deploytest
