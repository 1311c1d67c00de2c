# A Kubernetes with one machine, in the namespaces that isolate has created. scripts/hosts/kubernetes sources this file.
# There is no default route, so neither pods nor tests can reach another host. Programs on the machine can reach pods and Services.

export machine=10.200.0.1

# start_machine returns when pods can run. It leaves kubectl and helm ready to use.
start_machine() {
	local state=$work/machine
	mkdir -p "$state"/{lib,log,pki,cni,volumes,sysctl,home}
	cd "$state"
	export PATH=$tools/bin:$PATH:/usr/sbin KUBECONFIG=$state/kubeconfig HOME=$state/home
	unset "${!HELM_@}" "${!INNKEEPER@}" "${!XDG_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
	trap '[ $? = 0 ] || [ -e "$work/results" ] || tail -n 15 "$work"/machine/log/*.log' EXIT
	# With cgroup v1, all processes of the test would together get the CPU time of one busy thread of the host.
	[ ! -w /sys/fs/cgroup/cpu/cpu.shares ] || echo 8192 >/sys/fs/cgroup/cpu/cpu.shares
	protect_host
	create_network
	write_credentials
	write_configuration
	start_components
	create_volumes
	await kubectl wait --for=condition=Ready node --all
}

protect_host() {
	local directory setting name
	mount --bind lib /var/lib
	mount --bind log /var/log
	# The kubelet sets these for the whole host. It gets plain files instead, and the rest of both directories is read-only.
	for directory in vm kernel; do mount --bind -o ro /proc/sys/$directory /proc/sys/$directory; done
	for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1,keys/root_maxkeys=1000000,keys/root_maxbytes=25000000}; do
		name=${setting%=*}
		echo "${setting#*=}" >"sysctl/${name//\//.}"
		mount --bind "sysctl/${name//\//.}" "/proc/sys/$name"
	done
	mount --make-rshared / # only within this namespace, because unshare has cut the link to the host's mounts
}

create_network() {
	ip link add eth0 type veth peer name nowhere
	ip address add $machine/24 dev eth0
	ip link set eth0 up
	ip link set nowhere up
	ip route add 10.96.0.0/16 dev eth0 # Services
	echo 1 >/proc/sys/net/ipv4/ip_forward
	echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
}

write_credentials() {
	local token
	openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=kubernetes -keyout pki/key -out pki/cert \
		-addext "subjectAltName=IP:$machine,IP:127.0.0.1,IP:10.96.0.1" 2>/dev/null
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >pki/tokens
	install -m 0600 /dev/stdin kubeconfig <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
 "clusters": [{"name": "c", "cluster": {"server": "https://$machine:6443", "certificate-authority": "$state/pki/cert"}}],
 "users": [{"name": "u", "user": {"token": "$token"}}]}
END
}

# write_configuration turns off what a sandbox may forbid, such as resource limits, and what would change the host.
write_configuration() {
	cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "$state/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:local"
restrict_oom_score_adj = true
disable_apparmor = true
disable_cgroup = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$tools/debian/usr/lib/cni"
conf_dir = "$state/cni"
END
	cat >cni/10.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
	cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
volumePluginDir: $state/plugins
resolvConf: ""
clusterDomain: cluster.local
clusterDNS: [$machine]
END
	cat >proxy.yaml <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clientConnection: {kubeconfig: $KUBECONFIG}
clusterCIDR: 10.244.0.0/16
oomScoreAdj: 0
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
END
	# Many installations cache the addresses of pods for 30 seconds.
	# There is no upstream server, so the template denies short names that the search list has not resolved.
	cat >Corefile <<END
.:53 {
	bind $machine
	errors
	kubernetes cluster.local {
		kubeconfig $KUBECONFIG c
		ttl 30
	}
	cache 30
	template ANY ANY . {
		match "^([^.]+\.){1,2}\$"
		rcode NXDOMAIN
		fallthrough
	}
}
END
}

start() { "$@" >"log/$1.log" 2>&1 & }

start_components() {
	local image
	start etcd --data-dir /run/etcd
	start containerd --config containerd.toml
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $machine --service-cluster-ip-range 10.96.0.0/16 \
		--tls-cert-file pki/cert --tls-private-key-file pki/key --token-auth-file pki/tokens --authorization-mode RBAC \
		--service-account-issuer https://kubernetes --service-account-key-file pki/key --service-account-signing-key-file pki/key \
		--kubelet-preferred-address-types InternalIP
	await ctr version
	for image in "$work"/images/*.tar; do ctr -n k8s.io images import "$image" >/dev/null; done
	await kubectl get --raw /readyz
	start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --service-account-private-key-file pki/key \
		--root-ca-file pki/cert --flex-volume-plugin-dir "$state/plugins"
	start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
	start kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip $machine --hostname-override machine
	start kube-proxy --config proxy.yaml --hostname-override machine
	start coredns -conf Corefile
}

# create_volumes creates a default storage class whose volumes are each used once. Unlike hostPath volumes, they get the pod's fsGroup.
create_volumes() {
	local i
	{
		cat <<END
{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
 "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}
END
		for i in {1..100}; do
			mkdir -p "volumes/v$i/lost+found"
			cat <<END
{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v$i"}, "spec": {"storageClassName": "local", "capacity": {"storage": "64Gi"},
 "accessModes": ["ReadWriteOnce"], "local": {"path": "$state/volumes/v$i"},
 "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}}}
END
		done
	} | kubectl create -f - >/dev/null
}
