# shellcheck shell=bash
# Functions that create, boot and destroy machines with their own systemd. Source this file as root.
#
# Each machine is an overlay of this machine's root file system, or of the one in HOLDFAST_MACHINE_ROOT, in its
# own namespaces. /shared is the same directory on all of them. Everything is removed when the shell exits.

# The cgroup hierarchies that systemd uses. The last one is version 2.
hierarchies=(/sys/fs/cgroup)
[ -e /sys/fs/cgroup/cgroup.controllers ] || hierarchies=(/sys/fs/cgroup/{systemd,unified})

run=$(mktemp -d /run/hf-machines.XXXXXX)
tag=$$
declare -A inits=()

# Creates the bridge that connects the machines.
network() {
    ip netns add "hfs$tag"
    ip -n "hfs$tag" link add br0 type bridge
    ip -n "hfs$tag" link set br0 up
}

plug() { # NAME NUMBER
    ip netns add "hf$tag$1"
    ip -n "hf$tag$1" link set lo up
    ip -n "hfs$tag" link add "p$2" type veth peer name eth0 netns "hf$tag$1"
    ip -n "hfs$tag" link set "p$2" master br0 up
    ip -n "hf$tag$1" addr add "10.88.0.$2/24" dev eth0
    ip -n "hf$tag$1" link set eth0 up
}

# Creates a machine as an overlay of this one's root file system, without its services.
make_machine() { # NAME NUMBER
    local root=$run/$1
    mkdir -p "$root"
    mount -t tmpfs -o mode=755 tmpfs "$root"
    mkdir "$root/up" "$root/work" "$root/root"
    mount -t overlay overlay -o "lowerdir=${HOLDFAST_MACHINE_ROOT:-/},upperdir=$root/up,workdir=$root/work" "$root/root"
    # Podman cannot keep its images on an overlay.
    local store
    for store in var/lib/containers ${HOLDFAST_MACHINE_ROOT:+home}; do
        mkdir -p "$root/$store" "$root/root/$store"
        mount --bind "$root/$store" "$root/root/$store"
    done
    local etc=$root/root/etc
    rm -rf "$etc/systemd/system" "$root/root/var/lib/holdfast"{,-guard}
    mkdir -p "$etc/systemd/system"
    echo "$1" > "$etc/hostname"
    : > "$etc/machine-id"
    : > "$etc/fstab"
    # Rebuilding the index of the man pages would take seconds at each installation.
    rm -f "$root/root/var/lib/man-db/auto-update"
    # Each command over SSH would run root's startup files from this machine, which can be slow.
    rm -f "$root/root/root/".{bashrc,profile,bash_profile}
    local unit
    for unit in systemd-timesyncd.service systemd-logind.service dbus.service dbus.socket \
        systemd-udevd.service systemd-networkd.service getty.target systemd-journald-audit.socket \
        apt-daily.timer e2scrub_reap.service; do
        ln -sf /dev/null "$etc/systemd/system/$unit"
    done
    plug "$1" "$2"
}

# Lets Docker's daemon run on a machine, which must then boot with SYSTEMD_SECCOMP=0. Its containers have no network.
allow_docker() { # NAME
    mkdir -p "$run/$1/root/etc/docker"
    echo '{"storage-driver": "vfs", "iptables": false, "ip6tables": false, "ip-forward": false, "bridge": "none"}' \
        >"$run/$1/root/etc/docker/daemon.json"
    # Another client on this machine may be too new for Debian's daemon.
    rm -f "$run/$1/root/usr/local/bin/docker"
}

# Installs Debian packages on one machine, which must have booted. The machines have no network, so this one downloads them.
add_packages() { # NAME PACKAGE...
    local root=$run/$1/root cache=$run/shared/packages-$1
    local options=(-qq -o "Dir=$root" -o "Dir::State::status=$root/var/lib/dpkg/status" -o "Dir::State::lists=$cache/lists"
        -o "Dir::Cache=$cache" -o APT::Sandbox::User=root)
    mkdir -p "$cache/"{lists,archives}/partial
    apt-get "${options[@]}" update &&
        apt-get "${options[@]}" install --download-only --no-install-recommends --reinstall "${@:2}" &&
        on "$1" sh -c "DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -o Dpkg::Options::=--force-unsafe-io \
            install --no-install-recommends /shared/packages-$1/archives/*.deb"
}

boot() { # NAME
    local group
    for group in "${hierarchies[@]}"; do mkdir -p "$group/hf-$tag-$1"; done
    (
        for group in "${hierarchies[@]}"; do
            echo "$BASHPID" > "$group/hf-$tag-$1/cgroup.procs"
        done
        SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --register=no --keep-unit -q --capability=CAP_NET_ADMIN \
            --network-namespace-path="/run/netns/hf$tag$1" --machine="$1" --console=pipe --bind="$run/shared:/shared" \
            -D "$run/$1/root" -b systemd.show_status=no systemd.unit=multi-user.target \
            </dev/null >"$run/$1.console" 2>&1
    ) &
    inits[$1]=$!
}

booted() { # NAME
    for _ in $(seq 200); do
        if on "$1" systemctl is-system-running 2>/dev/null |
            grep -qE 'running|degraded'; then return; fi
        sleep 0.05
    done
    echo "$1 did not boot" >&2; cat "$run/$1.console" >&2; return 1
}

on() { # NAME COMMAND...
    local nspawn=${inits[$1]} leader=
    shift
    read -r leader _ 2>/dev/null <"/proc/$nspawn/task/$nspawn/children" || true
    [ -n "$leader" ] || return 1
    nsenter -t "$leader" -a env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
        TERM="${TERM:-dumb}" HOME=/root LANG=C.UTF-8 HOLDFAST_MIN_HEALTHY_TIME=1s "$@"
}

cut_power() { # NAME
    echo 1 > "${hierarchies[-1]}/hf-$tag-$1/cgroup.kill" 2>/dev/null || kill -9 "${inits[$1]}"
    wait "${inits[$1]}" 2>/dev/null
}

shut_down() { # NAME
    on "$1" systemctl poweroff
    wait "${inits[$1]}"
}

destroy() { # NAME
    cut_power "$1"
    umount -R "$run/$1/root" 2>/dev/null; umount "$run/$1" 2>/dev/null
    ip -n "hf$tag$1" link del eth0 2>/dev/null
    ip netns del "hf$tag$1" 2>/dev/null
    find "${hierarchies[@]/%//hf-$tag-$1}" -depth -type d -exec rmdir {} + 2>/dev/null
    unset "inits[$1]"
}

failures=0

# Runs a command and reports whether it succeeded.
check() { # DESCRIPTION COMMAND...
    if "${@:2}" >"$run/said" 2>&1; then
        echo "ok    $1"
    else
        echo "FAIL  $1"
        sed 's/^/      /' "$run/said" | head -n 20
        failures=$((failures + 1))
    fi
}

# Succeeds if the command fails, and its output matches the pattern.
fails_with() { # PATTERN COMMAND...
    local output
    ! output=$("${@:2}" 2>&1) && grep -qE "$1" <<<"$output" || { tail -n 20 <<<"$output"; return 1; }
}

# Retries a command until it succeeds or times out, and prints the elapsed time.
within() { # SECONDS COMMAND...
    local start=$EPOCHREALTIME
    while ! "${@:2}" >/dev/null 2>&1; do
        [ "$(since "$start")" -lt $(($1 * 1000)) ] || { "${@:2}"; return 1; }
        sleep 0.02
    done
}
since() { echo $(((${EPOCHREALTIME/./} - ${1/./}) / 1000)); }

cleanup() {
    local name
    for name in "${!inits[@]}"; do destroy "$name"; done
    ip netns del "hfs$tag" 2>/dev/null
    rm -rf "$run"
}
trap cleanup EXIT

mkdir -m 1777 "$run/shared"
