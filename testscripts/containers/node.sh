# Makes the test host a Kubernetes node with a registry at registry.example, and returns when the node is ready.
. "$(dirname "$0")/helpers.sh"

mkdir -p /run/kube/cni /run/kube/hosts/registry.example "$HOME/.kube" /var/lib/kubelet
cd /run/kube
ip addr replace 172.29.0.1/32 dev lo # the address of the Service "kubernetes", in place of kube-proxy
mount --bind /dev/null /dev/kmsg

# The kubelet would change these settings for the whole machine. It gets plain files.
for setting in kernel/panic=10 kernel/panic_on_oops=1 vm/overcommit_memory=1; do
	file=$(mktemp)
	echo "${setting#*=}" >"$file"
	mount --bind "$file" "/proc/sys/${setting%=*}"
done

openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=kube -addext subjectAltName=IP:172.29.0.1,IP:172.30.0.1,DNS:host1 2>/dev/null
echo 'admin-token,admin,1,system:masters' >tokens
cat >"$HOME/.kube/config" <<EOF
{apiVersion: v1, kind: Config, current-context: production, contexts: [{name: production, context: {cluster: c, user: u}}],
 clusters: [{name: c, cluster: {server: "https://172.29.0.1", certificate-authority: /run/kube/cert}}], users: [{name: u, user: {token: admin-token}}]}
EOF

printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: "172.30.0.1:80"}\n' "/run/kube/registry" >registry.yml
start registry docker-registry serve registry.yml
start etcd etcd --data-dir etcd --unsafe-no-fsync
start apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 --secure-port=443 --bind-address=172.29.0.1 --advertise-address=172.29.0.1 --tls-cert-file=cert \
	--tls-private-key-file=key --token-auth-file=tokens --authorization-mode=RBAC --service-account-issuer=https://kube \
	--service-account-signing-key-file=key --service-account-key-file=cert --service-cluster-ip-range=172.29.0.0/24

cat >cni/net.conflist <<EOF
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods0", "isGateway": true,
 "ipam": {"type": "host-local", "subnet": "172.28.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
EOF
printf 'server = "http://registry.example"\n[host."http://registry.example"]\n' >hosts/registry.example/hosts.toml
cat >containerd.toml <<EOF
version = 2
root = "/run/kube/containerd"
state = "/run/cri"
grpc.address = "/run/cri/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$HOST_PROGRAMS/usr/lib/cni", conf_dir = "/run/kube/cni"}
registry.config_path = "/run/kube/hosts"
EOF
start cri containerd --config containerd.toml
printf 'FROM busybox\nUSER 65535\nENTRYPOINT ["sh", "-c", "trap exit TERM; sleep 2147483647 & wait"]\n' | docker build -q -t registry.example/pause:1 -
await docker push registry.example/pause:1

await kubectl get --raw /readyz
start controllers kube-controller-manager --kubeconfig "$HOME/.kube/config" --leader-elect=false --secure-port=0 --root-ca-file=cert --service-account-private-key-file=key
start scheduler kube-scheduler --kubeconfig "$HOME/.kube/config" --leader-elect=false --secure-port=0

cat >kubelet.yml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/cri/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
clusterDNS: [172.30.0.1]
clusterDomain: cluster.local
evictionHard: {nodefs.available: 1%, imagefs.available: 1%}
imageGCHighThresholdPercent: 100
EOF
start kubelet kubelet --config kubelet.yml --kubeconfig "$HOME/.kube/config" --root-dir "/run/kube/kubelet" --node-ip 172.30.0.1
await kubectl wait --for=condition=Ready node/host1 --timeout=1s
