# What the cases do with their Helm release, and what they check. run-case sources this file.

# The manual

page() { block kubernetes.md "$1" "${2:-sh}"; }

# span prints the first code span of the manual that begins with a text.
span() { grep -m1 -oE "\`$1[^\`]*\`" "$repository/docs/deploy/kubernetes.md" | head -n 1 | tr -d '`'; }

# run runs commands, and keeps their output in the file "output". It prints that output only if they fail.
run() {
	[ -n "$1" ] || fail 'the page lacks a command'
	timeout 10m bash -eo pipefail -c "$1" >output 2>&1 || fail "$1"$'\n'"$(cat output)"
}

# follow runs the block after a text, optionally changed by a sed script.
follow() { run "$(page "$1" | sed "${2:-}")"; }

# The release

core_pods=app.kubernetes.io/name=innkeeper

innkeeper() { kubectl exec innkeeper-0 -- innkeeper "$@"; }
secret() { kubectl get secret innkeeper-secrets -o "jsonpath={.data.$1}" | base64 -d; }
service() { kubectl get service innkeeper -o 'jsonpath={.spec.clusterIP}'; }
pod_addresses() { kubectl get pods -l $core_pods -o 'jsonpath={.items[*].status.podIP}'; }
volume_of() { echo "$work/machine/volumes/$(kubectl get pvc "data-$1" -o 'jsonpath={.spec.volumeName}')"; }

# The watcher has its own key, which no case changes.
watch_key=shop.watch:the-secret-of-the-watcher
first=shop.first:the-first-long-secret
second=shop.second:the-second-long-secret
replaced=shop.first:the-successor-of-the-first-secret

# values writes values.yaml, with some keys and with the further values in $extra.
values() {
	local key
	cat >values.yaml <<END
${extra:-}
resources: {requests: {cpu: 10m}} # so that the pods of several cases fit on two cores
config:
  ${extra_config:-}
  apps:
  - id: shop
    keys:
$(for key in "$watch_key" "$@"; do echo "    - {key: \"$key\", capability: {\"[*]*\": [\"*\"]}}"; done)
    namespaces: [{id: kept, persist: 24h}]
    pusher: {app_id: "1", key: key, secret: a-long-pusher-secret, public_channels: true}
    centrifugo:
      client: {token: {hmac_secret_key: a-long-token-secret}}
      channel: {without_namespace: {allow_subscribe_for_client: true}}
    rules:
    - {id: state, source: channel.state, channels: watched, target: {url: "$(watcher)/events"}}
END
}

apply() { follow 'Apply each change'; }

# rolled_out waits until exactly the pods of the release run, and are ready.
rolled_out() {
	run 'kubectl rollout status statefulset/innkeeper'
	await has_pods "$(kubectl get statefulset innkeeper -o 'jsonpath={.spec.replicas}')"
}
has_pods() { [ "$(kubectl get pods -l $core_pods -o name | wc -l)" = "$1" ]; }

# deploy installs or upgrades the release with some keys.
deploy() {
	values "$@"
	apply
	rolled_out
}

scale() {
	follow '## Scale' "s/replicas=5/replicas=$1/"
	rolled_out
}

roll_back() {
	run "$(span 'helm rollback innkeeper')"
	rolled_out
}

# Checks

# answers checks the status that every core pod returns for some keys: STATUS KEY...
answers() {
	local addresses address key status
	addresses=$(pod_addresses)
	[ -n "$addresses" ] || fail 'there are no pods'
	for address in $addresses; do
		for key in "${@:2}"; do
			status=$(curl -s -m 10 -o /dev/null -w '%{http_code}' -u "$key" "http://$address:8080/channels/a") || true
			[ "$status" = "$1" ] || fail "the key $key gets $status from $address instead of $1"
		done
	done
}

# only_keys checks that the given keys work, and that the other keys of this file are refused.
only_keys() {
	local key others=()
	for key in "$first" "$second" "$replaced"; do [[ " $* " == *" $key "* ]] || others+=("$key"); done
	answers 200 "$watch_key" "$@" && answers 401 "${others[@]}"
}

# healthy accepts only the warning about a host whose CPUs are busy, so that the result does not depend on its load.
healthy() {
	local status problems
	status=$(innkeeper status 2>&1) || fail "$status"
	problems=$(grep -E '^problem +(error|warning):' <<<"$status") || true
	grep -qE '^status +healthy' <<<"$status" && return
	[ -n "$problems" ] && ! grep -qv 'other processes used the CPUs' <<<"$problems" || fail "$status"
}

# one_cluster checks that all pods have the same cluster ID, and prints it.
one_cluster() {
	local address ids mounted token
	mounted=$(kubectl get statefulset innkeeper -o 'jsonpath={.spec.template.spec.volumes[?(@.name=="secrets")].secret.secretName}')
	token=$(kubectl get secret "$mounted" -o 'jsonpath={.data.admin-token}' | base64 -d)
	ids=$(for address in $(pod_addresses); do curl -fsS -m 10 -H "Authorization: Bearer $token" "http://$address:8180/cluster" | jq -r .cluster_id; done | sort -u)
	[[ $ids =~ ^[[:graph:]]+$ ]] || fail "the pods have the cluster IDs '$ids'"
	echo "$ids"
}

# copied checks that no node is copying stored messages, which the manual requires before the next node is removed.
copied() {
	local usage
	usage=$(innkeeper messages usage 2>&1) || fail "$usage"
	! grep -iE 'copying|unreachable|stopping|incomplete' <<<"$usage"
}

publish() { curl -fsS -m 30 -o /dev/null -u "$watch_key" -H 'Content-Type: application/json' -d "{\"data\": \"$2\"}" "http://$(service):8080/channels/$1/messages"; }
in_history() { prints "$2" curl -sS -m 30 -u "$watch_key" "http://$(service):8080/channels/$1/messages"; }

# The watcher

watcher() { echo "http://$machine:$((9000 + case_number))"; }

start_watching() {
	node "$repository/scripts/sdk/kubernetes/watch.mjs" "$(watcher)" "$(service)" "$watch_key" >>watch.log 2>&1 &
	watching=$!
	await curl -sS --fail-with-body "$(watcher)/settled"
}

# undisturbed fails if the watcher has seen a false event or a refused publish, or if a client or a message stays away.
undisturbed() {
	await curl -sS --fail-with-body "$(watcher)/settled"
	prints 'no faults' curl -sS "$(watcher)/faults"
}

# stop_watching closes the clients. Their vacated events show that a false one would have arrived too.
stop_watching() {
	undisturbed
	await curl -sS --fail-with-body -X POST "$(watcher)/leave"
	kill "$watching"
	wait "$watching" || true
}

# check follows each change: DESCRIPTION KEY...
check() {
	await only_keys "${@:2}"
	await healthy
	undisturbed
	section "$1"
}

# begin installs the release with the first key, and starts the watcher.
begin() {
	deploy "$first"
	await only_keys "$first"
	start_watching
	check installed "$first"
}
