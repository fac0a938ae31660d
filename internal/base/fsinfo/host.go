package fsinfo

import "os"

// Host returns the host's name and an identifier of the machine. Each is empty if it is unknown.
func Host() (name, machine string) {
	name, _ = os.Hostname()
	for _, path := range []string{"/etc/machine-id", "/sys/class/dmi/id/product_uuid"} {
		id, _ := os.ReadFile(path) // containers often lack the first, and only root can read the second
		machine += string(id)
	}
	return name, machine
}
