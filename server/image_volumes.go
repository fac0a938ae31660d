package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"ringlog/internal/base/datadir"
	"ringlog/internal/base/procfs"
	"ringlog/server/internal/nodedir"
)

// kafkaPlaces are the default data directories of Kafka's images and examples, each with the highest directory at
// which a volume for it is mounted.
var kafkaPlaces = []struct{ dir, top string }{
	{"/var/lib/kafka/data", "/var/lib/kafka"},
	{"/bitnami/kafka/data", "/bitnami"},
	{"/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"},
	{"/tmp/kafka-logs", "/tmp/kafka-logs"},
}

// anonymousVolume matches the source of a volume that Docker or Podman has created for one container.
var anonymousVolume = regexp.MustCompile(`/[0-9a-f]{64}/_data$`)

// containerdVolume matches the source of an image's volume that containerd creates and deletes with the container.
var containerdVolume = regexp.MustCompile(`/containers/[0-9a-f]{64}/volumes/[0-9a-f]{64}$`)

// kafkaVolume is a volume at one of kafkaPlaces.
type kafkaVolume struct {
	point string // where it is mounted
	dir   string // where Kafka would store its data
}

func (i *containerImage) kafkaVolumes() (volumes []kafkaVolume) {
	for _, place := range kafkaPlaces {
		if m, found := procfs.MountOf(i.mountinfo, i.path(place.dir)); found && isWithin(m.Point, i.path(place.top)) {
			volumes = append(volumes, kafkaVolume{m.Point, i.path(place.dir)})
		}
	}
	return volumes
}

// levels lists the directories from v.dir up to the mount point.
func (v kafkaVolume) levels() []string {
	levels := []string{v.dir}
	for dir := v.dir; dir != v.point; {
		dir = filepath.Dir(dir)
		levels = append(levels, dir)
	}
	return levels
}

// holdsNode reports whether a node has stored anything in dir.
func holdsNode(dir string) bool {
	entries, _ := datadir.Read(dir) // checkEmpty reports the error
	return slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return strings.HasPrefix(entry.Name(), "ringlog.") && entry.Name() != nodedir.LockName
	})
}

// checkEmpty allows only the way to v.dir and to metadataDir, and the directory for Bitnami's configuration.
func (v kafkaVolume) checkEmpty(metadataDir string) error {
	for _, dir := range v.levels() {
		entries, err := datadir.Read(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return explainDenied(dir, err)
		}
		if found := findKafkaData(dir); found != "" {
			return fmt.Errorf("%s holds Apache Kafka's data (%s), which Ringlog cannot read; mount an empty volume and copy the topics with ringlog mirror", dir, found)
		}
		for _, entry := range entries {
			path := filepath.Join(dir, entry.Name())
			expected := isWithin(v.dir, path) || metadataDir != "" && isWithin(metadataDir, path) || dir != v.dir && entry.Name() == "config"
			if !expected && nodedir.IsData(entry.Name()) {
				return fmt.Errorf("the volume at %s is not empty: it has %s", v.point, path)
			}
		}
	}
	return nil
}

// chooseVolume sets the data directory if no source has, and if the node is or belongs on a kafkaVolume.
func (c *Config) chooseVolume() error {
	volumes := c.image.kafkaVolumes()
	if c.DataDir != "" || len(volumes) == 0 || c.isController() && c.MetadataDir != "" {
		return nil
	}
	own := absolute(defaultDataDir)
	used, err := HasData(own)
	ownUsed := used || holdsNode(own) || err != nil && !errors.Is(err, fs.ErrNotExist)
	var nodes, points []string
	if ownUsed {
		nodes = append(nodes, own)
	}
	for _, v := range volumes {
		points = append(points, v.point)
		for _, dir := range v.levels() {
			if holdsNode(dir) && !(ownUsed && samePath(dir, c.MetadataDir)) {
				nodes = append(nodes, dir)
			}
		}
	}
	switch {
	case len(nodes) > 1:
		err = fmt.Errorf("each of %s holds Ringlog's data", strings.Join(nodes, " and "))
	case ownUsed:
		return nil
	case len(nodes) == 1:
		c.DataDir = nodes[0]
		return nil
	case len(volumes) > 1:
		err = fmt.Errorf("volumes are mounted at %s", strings.Join(points, " and "))
	default:
		c.DataDir, err = volumes[0].dir, volumes[0].checkEmpty(c.MetadataDir)
	}
	if err != nil {
		return fmt.Errorf("cannot choose a data directory: %w\nchange the volumes, or name a directory with KAFKA_LOG_DIRS (log.dirs)", err)
	}
	return nil
}

// volumeWarnings names the directories whose data a replacement of the container would not find.
func (r *resolved) volumeWarnings() (all []SettingWarning) {
	if r.image == nil {
		return nil
	}
	container, known := procfs.MountOf(r.image.mountinfo, r.image.root)
	if !known {
		return nil
	}
	dirs := r.LogDirs
	if !slices.Contains(dirs, r.DataDir) {
		dirs = append(slices.Clone(dirs), r.DataDir)
	}
	unused := slices.DeleteFunc(r.image.kafkaVolumes(), func(v kafkaVolume) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return isWithin(dir, v.point) })
	})
	for _, dir := range dirs {
		path := realPath(dir)
		w := SettingWarning{Setting: "log.dirs", Consequence: "a container that replaces this one starts without the data"}
		switch m, _ := procfs.MountOf(r.image.mountinfo, path); {
		case m.Point == container.Point:
			w.Problem, w.Remedy = path+" is on no volume", "mount a volume at "+path
		case containerdVolume.MatchString(m.Root):
			w.Problem, w.Remedy = path+" is on no volume but the container's own", "mount a persistent volume at "+m.Point
		case anonymousVolume.MatchString(m.Root):
			w.Problem, w.Remedy = path+" is on no volume but an anonymous one", "mount a named volume at "+m.Point
			w.Consequence += ", unless the engine passes that volume on"
		case dir == defaultDataDir && len(unused) > 0:
			w.Problem, w.Consequence = "the data is in "+path, "a container with that volume alone starts without the data"
		default:
			continue
		}
		if len(unused) > 0 {
			w.Problem += ", and the volume at " + unused[0].point + " is not used"
			w.Remedy = fmt.Sprintf("stop the node, move the contents of %s to %s, and set KAFKA_LOG_DIRS to that", path, unused[0].dir)
			w.Severe = true
		}
		all = append(all, w)
	}
	return all
}

// removePresetDirectory lets the parent of one of kafkaPlaces be a data directory. It has an empty subdirectory from
// the image, which the engine also copies to a new volume.
func (r *resolved) removePresetDirectory() {
	for _, place := range kafkaPlaces {
		dir := r.image.path(place.dir)
		if place.dir != place.top && slices.ContainsFunc(r.LogDirs, func(parent string) bool { return samePath(parent, filepath.Dir(dir)) }) {
			_ = syscall.Rmdir(dir) // if it has files, startup names it
		}
	}
}

// explainDenied adds the remedy in a container to a permission error for dir.
func explainDenied(dir string, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	info, missing := os.Stat(dir)
	for dir = absolute(dir); missing != nil && dir != filepath.Dir(dir); info, missing = os.Stat(dir) {
		dir = filepath.Dir(dir)
	}
	if missing != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return fmt.Errorf("%w\nlog.dirs: %s belongs to user %d, and the node runs as user %d; set user: \"%d:%d\" for the container, or mount a volume that belongs to user %[4]d",
		err, dir, owner.Uid, os.Geteuid(), owner.Uid, owner.Gid)
}
