// Command pause holds the namespaces of a pod. It stands in for Kubernetes' sandbox image, which would need a registry.
package main

import (
	"os"
	"os/signal"
	"syscall"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
}
