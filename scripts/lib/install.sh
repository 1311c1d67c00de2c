# Installs what the tests of SDKs and packages need. scripts/test sources this file.

apt_install() {
	local sudo=
	[ "$(id -u)" = 0 ] || sudo=sudo
	$sudo apt-get update -qq
	DEBIAN_FRONTEND=noninteractive $sudo apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# unpack_promtool adds promtool to PATH if it is missing. It is unpacked from Debian's package into a directory, so no service is installed.
unpack_promtool() {
	command -v promtool >/dev/null && return
	local sudo=
	[ "$(id -u)" = 0 ] || sudo=sudo
	mkdir -p "$1"
	unpack() (cd "$1" && { apt-get download -qq promtool || apt-get download -qq prometheus; } 2>/dev/null && dpkg -x ./*.deb . && rm ./*.deb)
	if ! unpack "$1" && ! { $sudo apt-get update -qq && unpack "$1"; }; then
		echo "promtool was not found and could not be downloaded; install it" >&2
		return 1
	fi
	PATH=$1/usr/bin:$PATH
}

# compressor installs the program that compresses the layers of the container image.
compressor() { command -v libdeflate-gzip >/dev/null || apt_install libdeflate-tools; }

# install_ffmpeg installs ffmpeg where it is missing.
install_ffmpeg() { command -v ffmpeg >/dev/null || apt_install ffmpeg; }

# browser installs Chromium through apt where there is none, with its headless shell if the distribution has it. CHROMIUM names another one.
browser() {
	[ -n "${CHROMIUM:-}" ] && return
	for c in chromium chromium-browser google-chrome; do type -P $c >/dev/null && return; done
	apt_install chromium '?exact-name(chromium-headless-shell)'
}

# install_servers installs packages through apt. No service starts: policy-rc.d forbids it during the installation, and the new services
# are disabled for the next boot. The body is a subshell, so that its trap runs at its end.
install_servers() (
	[ $# -gt 0 ] || exit 0
	PATH=$PATH:/usr/sbin
	sudo= policy=/usr/sbin/policy-rc.d
	[ "$(id -u)" = 0 ] || sudo=sudo
	[ ! -e $policy ] || $sudo mv $policy $policy.kept
	trap '$sudo rm -f $policy; [ ! -e $policy.kept ] || $sudo mv $policy.kept $policy' EXIT
	printf '#!/bin/sh\nexit 101\n' | $sudo tee $policy >/dev/null
	$sudo chmod 755 $policy
	apt_install "$@"
	for service in "${@%-light}"; do
		if [ -e "/etc/init.d/$service" ]; then
			$sudo update-rc.d "$service" disable
		else # Caddy has only a systemd unit
			$sudo rm -f "/etc/systemd/system/multi-user.target.wants/$service.service"
		fi
	done
)

# proxies installs nginx, HAProxy and Caddy where they are missing.
proxies() {
	local PATH=$PATH:/usr/sbin missing=()
	command -v nginx >/dev/null || missing+=(nginx-light)
	command -v haproxy >/dev/null || missing+=(haproxy)
	command -v caddy >/dev/null || missing+=(caddy)
	install_servers ${missing[@]+"${missing[@]}"}
}

# application_servers installs nginx, gunicorn, Flask and PHP-FPM where they are missing. PHP's service has its version in its name.
application_servers() {
	local PATH=$PATH:/usr/sbin missing=()
	command -v nginx >/dev/null || missing+=(nginx-light)
	/usr/bin/python3 -c 'import flask, gunicorn' 2>/dev/null || missing+=(python3-flask python3-gunicorn)
	if ! compgen -G '/usr/sbin/php-fpm*' >/dev/null; then
		apt_install php-common # also updates the package lists
		missing+=("$(LC_ALL=C apt-cache depends php-fpm | awk '$1 == "Depends:" { print $2; exit }')")
	fi
	install_servers ${missing[@]+"${missing[@]}"}
}

# current_caddy sets CURRENT_CADDY. Debian's Caddy is too old to send the close frames that current versions send when they stop, so this
# one comes from conda-forge. Without micromamba, the tests use the one in PATH.
current_caddy() {
	local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/innkeeper/caddy-2.11
	[ -z "${CURRENT_CADDY:-}" ] || return 0
	if ! command -v micromamba >/dev/null; then
		echo "micromamba was not found; restarts are tested with the Caddy in PATH, unless CURRENT_CADDY names another"
		return 0
	fi
	[ -x "$prefix/bin/caddy" ] || micromamba create -q -y -p "$prefix" --override-channels -c conda-forge 'caddy=2.11'
	export CURRENT_CADDY=$prefix/bin/caddy
}

# install_traefik adds Traefik to PATH. It comes from conda-forge.
install_traefik() {
	local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/innkeeper/traefik-3.7
	command -v traefik >/dev/null && return
	if [ ! -x "$prefix/bin/traefik" ]; then
		command -v micromamba >/dev/null || skip "install Traefik 3.7 or micromamba to test its recipe"
		micromamba create -q -y -p "$prefix" --override-channels -c conda-forge 'traefik=3.7'
	fi
	PATH=$prefix/bin:$PATH
}

# install_actionlint adds the linter of the workflows to PATH. It comes from conda-forge.
install_actionlint() {
	local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/innkeeper/actionlint-1.7
	command -v actionlint >/dev/null && return
	if [ ! -x "$prefix/bin/actionlint" ]; then
		command -v micromamba >/dev/null || skip "install actionlint or micromamba to check the workflows"
		micromamba create -q -y -p "$prefix" --override-channels -c conda-forge 'actionlint=1.7'
	fi
	PATH=$prefix/bin:$PATH
}
