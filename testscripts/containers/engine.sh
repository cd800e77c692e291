# engine.sh DLOCK COMMAND...: sets up the test host inside its namespaces, and runs the command. All its data is in memory.
# The host has Docker, Compose, the image "busybox", and Redis at redis.example. Containers reach it at 172.30.0.1.
. "$(dirname "$0")/helpers.sh"

mount -t tmpfs -o mode=755 tmpfs /run
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
for controllers in $(cut -d: -f2 /proc/self/cgroup); do
	case $controllers in name=*) options=none,$controllers ;; *) options=$controllers ;; esac
	mount --mkdir -t cgroup -o "$options" cgroup "/sys/fs/cgroup/${controllers#name=}"
done
for dir in etc opt srv usr var/lib var/log; do
	mkdir -p "/run/upper/$dir" "/run/work/$dir"
	mount -t overlay -o "lowerdir=/$dir,upperdir=/run/upper/$dir,workdir=/run/work/$dir" overlay "/$dir"
done
for dir in kernel vm fs; do # these settings belong to the whole machine
	mount -o bind,ro "/proc/sys/$dir" "/proc/sys/$dir"
done
mount --make-rshared /

export HOME=/run/home TMPDIR=/run/tmp
rm -rf /etc/resolv.conf /etc/hosts /etc/docker /etc/dlock
mkdir -p /run/log /etc/dlock "$TMPDIR" "$HOME/.docker/cli-plugins"
ln -s "$HOST_PROGRAMS/conda/bin/docker-compose" "$HOME/.docker/cli-plugins"
install "$1" /usr/bin/dlock
shift
hostname host1
ip link set lo up
echo 'nameserver 172.30.0.1' >/etc/resolv.conf
printf '127.0.0.1 localhost\n172.30.0.1 host1 redis.example registry.example\n' >/etc/hosts
echo redis://redis.example/5 >/etc/dlock/backend

printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\nroot = "/run/data/containerd"\n' >/run/containerd.toml
start containerd containerd --config /run/containerd.toml
await test -S /run/containerd/containerd.sock
start dockerd dockerd --containerd /run/containerd/containerd.sock --data-root /run/data/docker --bip 172.30.0.1/24 --iptables=false \
	--ip-masq=false --default-address-pool base=172.31.0.0/16,size=24 --insecure-registry registry.example --oom-score-adjust 0
await docker version

start dns dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --local=/#/
start redis redis-server --dir /run --save '' --protected-mode no
await redis-cli ping

mkdir -p /run/image/bin /run/image/usr/bin
cp "$HOST_PROGRAMS/bin/busybox" /run/image/bin
chroot /run/image /bin/busybox --install -s /bin
tar -C /run/image -c . | docker import -c 'ENV PATH=/usr/bin:/bin' - busybox >/dev/null

exec "$@"
