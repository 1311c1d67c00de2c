# The cases of scripts/hosts/kubernetes. A case NAME is the function case_NAME, with underscores for hyphens. release.sh has their helpers.

# The longest come first, so that those that run at once end at about the same time.
cases=(scale install volume secrets backups upgrade recover rollback ephemeral kubectl-scale repair drain)
# These cordon the machine, so no other case can run beside them.
exclusive_cases=(drain)

case_install() {
	follow 'Install the chart and wait'
	follow '4. Publish a message' '1s/.*/trap "kill \\$!" EXIT; &/; s/^curl /&--fail --retry 30 --retry-delay 1 --retry-connrefused /'
	local root
	root=$(secret root-secret)
	await answers 200 "main.root:$root"
	section 'installed with the defaults'

	page 'Keep your [values]' yaml | sed "s|https://backend.example.com|$(watcher)|; s/…/$(openssl rand -hex 24)/" >values.yaml
	apply
	rolled_out
	await answers 200 "shop.root:$root"
	await answers 401 "main.root:$root"
	section 'configured'

	run "$(page 'To manage secrets yourself' | sed "s/--from-literal=cluster-secret=[^\\\\]*/--from-literal=cluster-secret=$(secret cluster-secret) /")"
	sed -i '/^secrets:/,$d' values.yaml
	span 'existingSecret: ' >>values.yaml
	apply
	rolled_out
	await answers 200 "shop.root:$(kubectl get secret rooms -o 'jsonpath={.data.root-secret}' | base64 -d)"
	await answers 401 "shop.root:$root"
	section 'moved to an existing Secret'

	root=$(kubectl get secret rooms -o 'jsonpath={.data.root-secret}' | base64 -d)
	kubectl patch secret rooms --patch '{"stringData": {"root-secret": "a-new-secret-of-the-root-key"}}' >/dev/null
	run "$(span 'kubectl rollout restart')"
	rolled_out
	await answers 200 shop.root:a-new-secret-of-the-root-key
	await answers 401 "shop.root:$root"
	await healthy
	section 'changed that Secret'
}

case_upgrade() {
	ln -sfn "$work/previous" dist
	begin
	publish kept:old before-the-upgrade
	ln -sfn "$work/current" dist
	follow '## Upgrade' 's/NEW/*/'
	rolled_out
	[ "$(kubectl get pods -o 'jsonpath={.items[*].spec.containers[0].image}' | xargs -n 1 | sort -u)" = "innkeeper:$("$repository/scripts/releases" current)" ] ||
		fail 'a pod has the old image'
	check upgraded "$first"
	in_history kept:old before-the-upgrade
	deploy "$replaced"
	check 'replaced a secret' "$replaced"
	stop_watching
}

# A mistyped key is rolled back as soon as the first pod has restarted with it.
case_rollback() {
	begin
	local pod
	pod=$(kubectl get pod innkeeper-2 -o 'jsonpath={.metadata.uid}')
	# The partition holds the rollout there, however long Helm takes to start the rollback.
	kubectl patch statefulset innkeeper --patch '{"spec": {"updateStrategy": {"rollingUpdate": {"partition": 2}}}}' >/dev/null
	values "${first/first:/frist:}"
	apply
	await is_replaced innkeeper-2 "$pod"
	await answers 401 "$first"
	roll_back
	await answers 401 "${first/first:/frist:}"
	check 'rolled back during the rollout' "$first"
	stop_watching
}

is_replaced() {
	[ "$(kubectl get pod "$1" -o 'jsonpath={.metadata.uid}')" != "$2" ] && kubectl wait --for=condition=Ready --timeout 0 "pod/$1"
}

# changes_take_effect adds a key, rolls that back, and then replaces a secret.
changes_take_effect() {
	deploy "$first" "$second"
	check 'added a key' "$first" "$second"
	roll_back
	check 'rolled the key back' "$first"
	deploy "$replaced"
	check 'replaced a secret' "$replaced"
	stop_watching
}

case_scale() {
	begin
	cache_absence innkeeper-4
	follow '## Scale'
	await has_members 5
	prints 'Totals of 5 nodes' innkeeper messages usage
	rolled_out
	one_cluster >/dev/null
	check 'scaled to 5' "$first"
	for replicas in 4 3; do
		await copied
		scale $replicas
	done
	check 'scaled to 3' "$first"
	changes_take_effect
}

# cache_absence looks up a pod before it exists, as any node may do. Its name then does not resolve for 30 seconds.
cache_absence() {
	node -e 'dns.setServers([process.argv[1]]); for (const type of ["A", "AAAA"]) dns.resolve(process.argv[2], type, () => {})' \
		"$machine" "$1.innkeeper-nodes.$namespace.svc.cluster.local"
}

has_members() { [ "$(innkeeper cluster members --json | jq '.members | length')" = "$1" ]; }

case_volume() {
	begin
	follow 'To replace a volume'
	rolled_out
	check 'replaced a volume' "$first"
	changes_take_effect
}

case_secrets() {
	begin
	local pod rotation
	for pod in innkeeper-{0,1,2}; do
		echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$pod\"}}" >eviction.json
		evict $pod
	done
	check 'evicted each pod' "$first"

	rotation=$(page '[Rotating the cluster secret]' yaml | sed "s/…/$(openssl rand -hex 24)/")
	extra=$(grep '^secrets:' <<<"$rotation")
	extra_config=$(sed -n '/^  cluster:/,$p' <<<"$rotation" | sed '1s/^  //')
	deploy "$first"
	extra_config=$(sed 's|, "[^"]*/cluster-secret}"||' <<<"$extra_config")
	deploy "$first"
	one_cluster >/dev/null
	check 'rotated the cluster secret' "$first"
	stop_watching
}

evict() {
	local uid
	uid=$(kubectl get pod "$1" -o 'jsonpath={.metadata.uid}')
	await kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" -f eviction.json
	await is_replaced "$1" "$uid"
}

case_ephemeral() {
	extra='persistence: {enabled: false}'
	begin
	local cluster
	cluster=$(one_cluster)
	deploy "$replaced"
	[ "$(one_cluster)" = "$cluster" ] || fail 'the rollout has created another cluster'
	check 'replaced all pods and a secret' "$replaced"
	stop_watching
}

# The manual advises against kubectl scale, and has a remedy.
case_kubectl_scale() {
	extra='replicas: 1'
	begin
	local scale
	scale=$(page '## Scale')
	run 'kubectl scale statefulset/innkeeper --replicas=3'
	rolled_out
	one_cluster >/dev/null
	check 'scaled with kubectl' "$first"
	refuses 'conflict with "kubectl"' bash -c "$(page '## Upgrade' | sed 's/NEW/*/; 1q')"

	scale 3
	follow '## Upgrade' 's/NEW/*/'
	await copied
	refuses 'conflict with "kubectl"' bash -c "${scale/replicas=5/replicas=2}"
	scale '2 --force-conflicts'
	await copied
	scale 1
	check 'scaled with Helm' "$first"
	stop_watching
}

# The schedule's archives leave the cluster in both ways, and one of them is restored.
case_backups() {
	local port=$((9100 + case_number))
	mkdir -p storage/innkeeper-backups
	rclone serve s3 storage --addr "$machine:$port" --auth-key an-id,a-secret >s3.log 2>&1 &
	follow 'Put the credentials' "s|https://s3.example.com|http://$machine:$port|; s/=KEY_ID/=an-id/; s/=SECRET/=a-secret/"
	page 'To upload each archive' yaml | sed 's/sleep 60/sleep 2/' >sidecars.yaml
	page 'To download archives' yaml | sed -n '/^  - /,$p' >>sidecars.yaml
	extra=$(cat sidecars.yaml && printf '  %s\n' 'every: 10s' 'keep: 100')
	begin
	publish kept:saved in-the-backup
	stop_watching

	# The second archive from now was begun after the publish.
	await has_uploads $(($(uploads | wc -l) + 2))
	section 'uploaded on schedule'
	follow 'Then copy them'
	compgen -G 'backups/innkeeper-*.backup' >/dev/null || fail "kubectl cp has copied no archive: $(cat output)"
	follow 'For a single backup'
	prints 'stored publish' cat output
	section 'downloaded'

	cp "$(uploads | tail -n 1)" rooms.backup
	publish kept:saved after-the-backup
	follow '1. Disable any gateway nodes, stop all nodes and delete'
	page "2. Restore the backup" yaml | sed "s/VERSION/$("$repository/scripts/releases" current)/" >restore.yaml
	follow "2. Restore the backup"
	follow '3. Start the first node alone'
	rolled_out
	one_cluster >/dev/null
	await in_history kept:saved in-the-backup
	! (in_history kept:saved after-the-backup) 2>/dev/null || fail 'the old volumes are still in use'
	start_watching
	check 'restored an uploaded archive' "$first"
	stop_watching
}

uploads() { compgen -G 'storage/innkeeper-backups/innkeeper-*.backup' | sort || true; }
has_uploads() { [ "$(uploads | wc -l)" -ge "$1" ]; }

# Three of five volumes are lost. The survivors are those of the manual's example, so the first pod starts empty.
case_recover() {
	extra='replicas: 5'
	begin
	local cluster i
	for i in {1..20}; do publish "kept:$i" "before-the-loss"; done
	stop_watching
	cluster=$(one_cluster)
	lose_volumes innkeeper-{0,2,4}
	await has_no_quorum innkeeper-1
	section 'lost the quorum'

	follow '1. Disable any gateway nodes, stop all nodes and open'
	follow '2. Compare the survivors'
	# Any survivor can be recovered. The one with the shorter log would only lose more.
	local other
	other=$(awk '$1 == "node" { id = $2 } END { print id }' output)
	follow '3. Recover the one' "s/NODE/$other/"
	follow '4. Delete the claims'
	rolled_out
	[ "$(one_cluster)" != "$cluster" ] || fail 'the cluster has its old ID'
	await has_history_of_survivors
	start_watching
	check recovered "$first"
	stop_watching
}

# lose_volumes kills pods and empties their volumes.
lose_volumes() {
	local pod volumes=()
	for pod; do volumes+=("$(volume_of "$pod")/node"); done
	kill -STOP $(processes_of "$@")
	rm -rf "${volumes[@]}"
	kill -KILL $(processes_of "$@")
}

# processes_of prints the process IDs of the nodes in some pods.
processes_of() {
	local pod container
	for pod; do
		container=$(kubectl get pod "$pod" -o 'jsonpath={.status.containerStatuses[0].containerID}')
		ctr -n k8s.io tasks list | awk -v id="${container#*//}" '$1 == id { print $2 }'
	done
}

has_no_quorum() { refuses unavailable kubectl exec "$1" -- innkeeper status; }

# has_history_of_survivors checks that all channels can be read. Those with both copies on lost volumes are empty, but not all of them.
has_history_of_survivors() {
	local histories
	histories=$(curl -fsS --fail-early -m 30 -u "$watch_key" "http://$(service):8080/channels/kept:[1-20]/messages") || return
	[[ $histories == *before-the-loss* ]] || fail 'all stored messages are lost'
}

# The only node's log is damaged, so it cannot repair itself.
case_repair() {
	extra='replicas: 1'
	begin
	publish kept:old before-the-damage
	stop_watching
	scale 0
	damage_log "$(volume_of innkeeper-0)/node"
	follow '## Scale' 's/replicas=5/replicas=1/'
	await prints 'innkeeper repair' kubectl logs innkeeper-0
	section 'the node refuses its volume'

	follow 'If its log tells you' '$d'
	await bash -c "$(page 'If its log tells you' | tail -n 1) --accept-loss" # the node locks the directory whenever it tries to start
	follow 'Then remove the pod'
	rolled_out
	await only_keys "$first"
	await in_history kept:old before-the-damage
	start_watching
	check repaired "$first"
	stop_watching
}

damage_log() { truncate -s 8192 "$(find "$1" -name log.db)"; }

# Drained pods stay away, because the only machine is cordoned. The longer drain_timeout lets a slow host copy their messages too.
case_drain() {
	extra='replicas: 5' extra_config='node: {drain_timeout: 4m}'
	begin
	node "$repository/scripts/sdk/kubernetes/fill.mjs" "$(service)" "$watch_key" "${STORED_MB:-720}"
	await copied
	check filled "$first"
	local drain="kubectl drain machine --pod-selector 'apps.kubernetes.io/pod-index in (3,4)'"

	run "$drain --disable-eviction" # ignores the budget
	all_channels_readable
	undisturbed
	section 'stopped two pods at once'
	uncordon

	refuses 'disruption budget' bash -c "$drain --timeout 20s"
	await has_running_pods 4
	all_channels_readable
	undisturbed
	section 'the budget has allowed one eviction'
	uncordon
	stop_watching

	local nodes
	nodes=$(processes_of innkeeper-{3,4})
	run 'kubectl cordon machine'
	kill -STOP $nodes
	run 'kubectl delete pods innkeeper-3 innkeeper-4 --grace-period 1'
	await prints 'only on nodes that are down' read_all_channels
	await prints messages_unavailable innkeeper status --json
	section 'killed two pods, and the cause is reported'
	run 'kubectl uncordon machine'
	rolled_out
	await all_channels_readable
}

uncordon() {
	run 'kubectl uncordon machine'
	rolled_out
	await copied
	check uncordoned "$first"
}

has_running_pods() { [ "$(kubectl get pods -l $core_pods --field-selector status.phase=Running -o name | wc -l)" = "$1" ]; }

# read_all_channels prints the status of each filled channel's history, and the errors.
read_all_channels() {
	curl -s -m 30 -w '\nstatus %{http_code}\n' -u "$watch_key" "http://$(service):8080/channels/kept:full[0-99]/messages?limit=1" |
		grep -E '^status|"message"' | cut -c-300 | sort | uniq -c || true
}

all_channels_readable() {
	local statuses
	statuses=$(read_all_channels)
	[[ $statuses =~ ^\ *100\ status\ 200$ ]] || fail "not all 100 channels can be read:"$'\n'"$statuses"
}
