#!/bin/bash
# start-kubernetes.sh: starts a Kubernetes of one node with cluster DNS inside sandbox.sh, and loads Podman's image.
set -euo pipefail
[ -e "${WORK:-}/group-memory" ] || { echo "start-kubernetes.sh: run this script inside sandbox.sh" >&2; exit 1; }
script=$(realpath "$0")
state=$WORK/kubernetes
address=10.87.0.1
export PATH=${script%/Tests/*}/.build-kubernetes/bin:$PATH KUBECONFIG=$WORK/.kube/config

start() { "${@:2}" >"$WORK/logs/$1.log" 2>&1 & }
await() {
  for _ in $(seq 600); do
    if "$@" &>/dev/null; then return; fi
    sleep 0.5
  done
  "$@"
}

configure() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=kubernetes \
    -addext "subjectAltName=IP:$address,IP:10.89.0.1" -keyout api.key -out api.crt 2>/dev/null
  kubectl config set-cluster test --server=https://$address:6443 --certificate-authority="$state/api.crt"
  kubectl config set-credentials admin --token="$token"
  kubectl config set-context test --cluster=test --user=admin
  kubectl config use-context test
  # Each new pod gets the next address, so a pod that is replaced has another one.
  cat >cni/pods.conflist <<JSON
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
  "ipam": {"type": "host-local", "subnet": "10.88.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
  cat >Corefile <<TEXT
. {
  bind $address
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG
  }
  cache 30
}
TEXT
  cat >containerd.toml <<TOML
version = 2
root = "$state/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$state/cni" }
TOML
  cat >kubelet.yaml <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
makeIPTablesUtilChains: false
oomScoreAdj: 0
resolvConf: ""
clusterDNS: [$address]
clusterDomain: cluster.local
podLogsDir: $WORK/logs/pods
volumePluginDir: $state/volume-plugins
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 1Gi, imagefs.available: 1Gi}
YAML
}

# The kubelet sets these kernel parameters for the whole machine, unless it reads the values that it wants.
run_kubelet() {
  mount --make-rprivate /proc
  mount --bind -o ro /proc/sys /proc/sys
  for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    local file=$state/sysctl-${pair//[\/=]/-}
    echo "${pair#*=}" >"$file"
    mount --bind -o ro "$file" "/proc/sys/${pair%=*}"
  done
  exec kubelet --config="$state/kubelet.yaml" --kubeconfig="$KUBECONFIG" --root-dir="$state/kubelet" \
    --cert-dir="$state/kubelet/pki" --node-ip=$address
}

load_images() {
  printf 'FROM localhost/borealis\nENTRYPOINT ["tini", "--", "sleep", "infinity"]\n' >pause/Containerfile
  podman build --quiet --format docker --pull=never --tag localhost/pause pause
  await ctr version
  podman save --multi-image-archive localhost/borealis localhost/pause | ctr --namespace k8s.io images import -
}

if [ "${1:-}" = kubelet ]; then run_kubelet; fi
mkdir -p "$state"/{cni,pause}
cd "$state"
ip link add node up type bridge
ip address add $address/32 dev node
ip route add 10.89.0.0/24 dev node
# As in a real network, packets for the address of a former pod get no answer.
ip route add blackhole 10.88.0.0/24
configure >/dev/null
start etcd etcd --data-dir=etcd --unsafe-no-fsync
start containerd containerd --config containerd.toml
start apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$address \
  --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv --authorization-mode=RBAC \
  --service-account-key-file=api.key --service-account-signing-key-file=api.key \
  --service-account-issuer=https://$address --service-cluster-ip-range=10.89.0.0/24 --allow-privileged \
  --kubelet-preferred-address-types=InternalIP
load_images
await kubectl get --raw /readyz
start controllers kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
  --service-account-private-key-file=api.key --root-ca-file=api.crt --flex-volume-plugin-dir=volume-plugins
start scheduler kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
start kubelet unshare --mount --propagation unchanged "$script" kubelet
echo $! >kubelet.pid
start proxy unshare --mount sh -ec 'mount --bind -o ro /proc/sys /proc/sys; exec "$@"' sh \
  kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=nftables --oom-score-adj=0 --conntrack-max-per-core=0 \
  --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
start dns coredns -conf Corefile
await kubectl wait --for=condition=Ready node/node1 --timeout=1s
await kubectl get serviceaccount default
