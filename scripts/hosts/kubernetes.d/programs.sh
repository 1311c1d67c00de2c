# The programs, images and charts of scripts/hosts/kubernetes, which sources this file.

tools=${XDG_CACHE_HOME:-$HOME/.cache}/innkeeper/kubernetes-1.34
built=$repository/bin/kubernetes
current_version=$("$repository/scripts/releases" current)
previous_version=$("$repository/scripts/releases" previous)

# provide_programs does everything that needs the network. Debian's packages are only unpacked, so that no service starts.
provide_programs() {
	. "$repository/scripts/lib/install.sh"
	[ -e "$tools/complete" ] || fetch_tools
	[ -d "$repository/scripts/sdk/node_modules" ] || (cd "$repository/scripts/sdk" && npm ci --no-progress)

	rm -rf "$built"
	mkdir -p "$built/previous"
	git -C "$repository" archive "$("$repository/scripts/releases" commit "$previous_version")" | tar -x -C "$built/previous"
	provide_innkeeper "${INNKEEPER:-}" "$repository" "$current_version"
	provide_innkeeper "${PREVIOUS_INNKEEPER:-}" "$built/previous" "$previous_version"
	go build -C "$repository/scripts/image" -o "$built/image" .
	architecture=$(go env GOARCH)
	export architecture
}

fetch_tools() {
	apt_install iproute2 jq
	[ -x /usr/sbin/nft ] || install_servers nftables
	rm -rf "$tools"
	mkdir -p "$tools/debian"
	conda() { micromamba create -q -y -p "$tools/$1" --override-channels -c conda-forge "${@:2}"; }
	conda kubernetes kubernetes-{server,node,client}=1.34 kubernetes-helm=4.2 etcd
	conda coredns coredns
	conda rclone rclone
	(
		cd "$tools/debian"
		apt-get download -qq containerd runc containernetworking-plugins busybox-static
		for package in *.deb; do dpkg -x "$package" . && rm "$package"; done
	)
	mkdir "$tools/bin"
	ln -s "$tools"/kubernetes/bin/{etcd,helm,kubectl,kubelet,kube-{apiserver,controller-manager,scheduler,proxy}} \
		"$tools"/coredns/bin/coredns "$tools"/rclone/bin/rclone \
		"$tools"/debian/usr/bin/{containerd,containerd-shim-runc-v2,ctr} "$tools"/debian/usr/sbin/runc "$tools/bin/"
	touch "$tools/complete"
}

# provide_innkeeper copies a program, or builds it if the path is empty: PROGRAM SOURCE VERSION
provide_innkeeper() {
	if [ -n "$1" ]; then
		cp "$1" "$built/innkeeper-$3"
	else
		CGO_ENABLED=0 go build -C "$2" -buildvcs=false -o "$built/innkeeper-$3" ./cmd/innkeeper
	fi
}

# write_images fills $work/images, and puts the charts into $work/current and $work/previous.
write_images() {
	mkdir "$work"/{images,current,previous}
	write_release "$repository" "$current_version" "$work/current"
	write_release "$built/previous" "$previous_version" "$work/previous"
	busybox_image pause:local '["sleep", "2147483647"]'
	busybox_image busybox:1 '["sh"]'
	busybox_image rclone/rclone:1 '["rclone"]' "$(realpath "$tools/bin/rclone")"
}

# write_release writes an image and a chart: SOURCE VERSION DIST
write_release() {
	"$built/image" -root "$1" -version "$2" -licenses "$1/LICENSE" -docker "$work/images" -layout "$work/layout-$2" "$architecture=$built/innkeeper-$2"
	SOURCE_DATE_EPOCH=$(date +%s) "$1/scripts/chart" "$3" "$2"
}

# busybox_image stands in for an image from a registry. It has BusyBox, and optionally a program with its libraries: NAME COMMAND [PROGRAM]
busybox_image() (
	cd "$(mktemp -d -p "$work")"
	mkdir -p root/bin
	cp "$(find "$tools/debian" -type f -path '*/bin/busybox')" ${3:+"$3"} root/bin/
	for applet in $(root/bin/busybox --list | grep -vx busybox); do ln -s busybox "root/bin/$applet"; done
	# A program without libraries can still need the dynamic loader, which ldd then lists only for the shell.
	for library in $([ -z "${3:-}" ] || ldd "$3" /bin/sh | grep -oP '\s\K/\S+'); do install -D "$library" "root/$library"; done
	tar -C root -cf layer.tar .
	cat >config.json <<END
{"architecture": "$architecture", "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": $2},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -c-64)"]}}
END
	echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" >manifest.json
	tar -cf "$work/images/${1//[\/:]/-}.tar" manifest.json config.json layer.tar
)
