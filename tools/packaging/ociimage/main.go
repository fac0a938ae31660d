// Command ociimage writes the image of the Dockerfile to standard output, without a container engine. The archive is
// an OCI image layout. It also has the manifest.json that `docker load` reads.
package main

import (
	"errors"
	"flag"
	"log"
	"os"
)

func main() {
	var i image
	flag.StringVar(&i.version, "version", "latest", "release version, from which the tag is derived")
	flag.StringVar(&i.arch, "arch", "amd64", "architecture of the binary")
	for name, content := range map[string]*[]byte{"binary": &i.binary, "certificates": &i.certificates, "config": &i.config} {
		flag.Func(name, "`file` with the image's "+name, func(path string) (err error) {
			*content, err = os.ReadFile(path)
			return err
		})
	}
	flag.Parse()
	if len(i.binary) == 0 || len(i.certificates) == 0 || len(i.config) == 0 {
		log.Fatal("-binary, -certificates and -config must name files that are not empty")
	}
	if err := errors.Join(i.write(os.Stdout), os.Stdout.Close()); err != nil {
		log.Fatal(err)
	}
}
