package programs

import (
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// Bundle is a set of programs that must come from the same place, such as a server and its installer.
type Bundle struct {
	Packages    []string // in Debian and Ubuntu
	Services    []string // whose tests need it. Empty means all of them
	Server      bool     // without it, Services can't be tested at all
	RefusesRoot bool     // root has to run it as another user
	Long        bool     // only the suites beyond "make test" need it

	programs      []program
	file          string      // the absolute path of a library
	oldest        version     // of the library, or else of the first program
	hasSubstitute func() bool // reports whether the host has something else that does the job
}

// program describes how to start an unpacked program.
type program struct {
	name string
	path string // a pattern below the bundle's root. The default is usr/bin/NAME or bin/NAME, or their sbin
	args string // shell words that follow the caller's arguments. $root is the bundle's root
}

// ZooKeeperJar is where Debian installs ZooKeeper.
const ZooKeeperJar = "/usr/share/java/zookeeper.jar"

// Bundles lists everything that can be unpacked.
var Bundles = []Bundle{
	{Packages: []string{"procps"}, programs: []program{{name: "ps"}, {name: "pgrep"}, {name: "pkill"}, {name: "kill"}}},
	{Packages: []string{"curl"}, programs: []program{{name: "curl"}}},
	{Packages: []string{"strace"}, Services: []string{"file", "redis"}, programs: []program{{name: "strace"}}, oldest: version{5, 11}},
	{Packages: []string{"tmux"}, Services: []string{"file"}, programs: []program{{name: "tmux"}}},
	{Packages: []string{"vim-tiny"}, Services: []string{"file"}, programs: []program{{name: "vi", path: "usr/bin/vim.tiny"}}},
	{Packages: []string{"logrotate"}, Services: []string{"file"}, programs: []program{{name: "logrotate"}}},
	{
		Packages: []string{"redis-server"}, Services: []string{"redis", "redlock", "tair"}, Server: true, oldest: version{6, 2},
		programs: []program{{name: "redis-server"}, {name: "redis-cli"}},
	},
	{
		Packages: []string{"etcd-server"}, Services: []string{"etcd", "kubernetes"}, Server: true, oldest: version{3, 4},
		programs: []program{{name: "etcd"}},
	},
	{Packages: []string{"etcd-client"}, Services: []string{"etcd"}, programs: []program{{name: "etcdctl"}}},
	{
		Packages: []string{"libzookeeper-java", "default-jre-headless"}, Services: []string{"zookeeper"}, Server: true, oldest: version{3, 5},
		programs: []program{{name: "java", path: "usr/lib/jvm/default-java/bin/java"}},
		file:     ZooKeeperJar,
	},
	{
		Packages: []string{"mariadb-server-core", "mariadb-client-core"}, Services: []string{"mysql"}, Server: true, oldest: version{10, 6},
		programs: []program{
			{name: "mariadbd", args: `--basedir="$root/usr"`},
			{name: "mariadb-install-db", args: `--basedir="$root/usr"`},
			{name: "my_print_defaults"},
		},
		hasSubstitute: HasMySQL,
	},
	{
		Packages: []string{"mariadb-client-core"}, Services: []string{"mysql"}, Long: true,
		programs: []program{{name: "mariadb"}, {name: "mysql", path: "usr/bin/mariadb"}},
	},
	{
		Packages: []string{"postgresql"}, Services: []string{"postgres"}, Server: true, RefusesRoot: true, oldest: version{10},
		programs: programsIn("usr/lib/postgresql/*/bin", "postgres", "initdb", "psql", "pg_basebackup", "pg_dump", "pg_restore"),
	},
	{Packages: []string{"pgbouncer"}, Services: []string{"postgres"}, Long: true, programs: []program{{name: "pgbouncer"}}},
}

func programsIn(dir string, names ...string) (list []program) {
	for _, name := range names {
		list = append(list, program{name: name, path: filepath.Join(dir, name)})
	}
	return list
}

// HasMySQL reports whether the first mysqld is MySQL 8 or later, which the tests then use instead of MariaDB. They can't
// use Ubuntu's, because its AppArmor profile keeps it out of their directories.
var HasMySQL = sync.OnceValue(func() bool {
	path, err := FindInstalled("mysqld")
	if err != nil || (path == "/usr/sbin/mysqld" && exists("/etc/apparmor.d/usr.sbin.mysqld")) {
		return false
	}
	version, err := exec.Command(path, "--version").Output()
	return err == nil && isRecentMySQL(string(version))
})

func isRecentMySQL(version string) bool {
	return !strings.Contains(version, "MariaDB") && regexp.MustCompile(` Ver ([89]|\d\d+)\.`).MatchString(version)
}

// Names returns what Find accepts for this bundle.
func (b Bundle) Names() (names []string) {
	for _, p := range b.programs {
		names = append(names, p.name)
	}
	if b.file != "" {
		names = append(names, b.file)
	}
	return names
}

// Available reports whether there is no need to unpack the bundle.
func (b Bundle) Available() bool {
	return b.unpacked() || b.installed() || b.substituted()
}

func (b Bundle) provides(name string) bool { return slices.Contains(b.Names(), name) }

// installed reports whether the host has the whole bundle, in a version that the tests can use.
func (b Bundle) installed() bool {
	for _, name := range b.Names() {
		if _, err := FindInstalled(name); err != nil {
			return false
		}
	}
	return b.checkVersion(FindInstalled) == nil
}

func (b Bundle) substituted() bool { return b.hasSubstitute != nil && b.hasSubstitute() }

func (b Bundle) comesFromCache() bool { return b.unpacked() && !b.installed() }

func (b Bundle) unpacked() bool { return exists(b.dir()) }

// A bundle's directory contains these two.
const (
	wrapperDir = "bin"
	rootDir    = "root"
)

// dir returns the bundle's place in the cache. It changes with the bundle's definition, and with the release of the
// distribution, whose C library the programs use.
func (b Bundle) dir() string {
	release, _ := os.ReadFile("/etc/debian_version") // also on Ubuntu
	major, _, _ := strings.Cut(string(release), ".")
	key := fmt.Append(nil, major, runtime.GOARCH, b.Packages, b.programs)
	return filepath.Join(CacheDir(), "apt", fmt.Sprintf("%s-%08x", b.Packages[0], crc32.ChecksumIEEE(key)))
}

func (b Bundle) root() string { return filepath.Join(b.dir(), rootDir) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
