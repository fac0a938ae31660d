package gather

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
)

// DeniedBy returns whose file or directory it is that this user may not touch, by the name that sudo -u takes. It is empty when err
// is no refusal of a file, and when the file is this user's own, whom its permissions alone keep out.
func DeniedBy(err error) string {
	refused, is := errors.AsType[*fs.PathError](err)
	if !is || !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	return strangerAt(refused.Path)
}

// strangerAt returns the owner of what is at path, or of the nearest thing above it that this user is let see, unless that is this
// user.
func strangerAt(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	info, err := os.Stat(path)
	for err != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		info, err = os.Stat(path)
	}
	if err != nil {
		return ""
	}
	id, ok := ownerID(info)
	if !ok || id == os.Geteuid() {
		return ""
	}
	return userName(id)
}

// userName returns the name of a user, or its number as sudo takes it where it has none, as in a container.
func userName(id int) string {
	number := strconv.Itoa(id)
	if known, err := user.LookupId(number); err == nil {
		return known.Username
	}
	return "#" + number
}
