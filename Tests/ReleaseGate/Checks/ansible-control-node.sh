# shellcheck shell=bash
# Functions that run the Ansible example from the machine h9. Source this file after systemd-machines.sh.

example=${run:?}/shared/ansible

prepare_control_node() { # PACKAGE HOST...
    cp -r examples/ansible "$example"
    cp "$1" "$example/holdfast.deb"
    on h9 bash -c 'mkdir -p ~/.ssh && ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/test && cp ~/.ssh/test.pub /shared'
    admit "${@:2}"
}

admit() { # HOST...
    local host
    for host; do
        on "$host" bash -c 'install -D -m 600 /shared/test.pub ~/.ssh/authorized_keys && systemctl enable -q --now ssh'
    done
}

# The command on h9. The default is Debian's, which is the oldest that the role supports.
playbook=(ansible-playbook)

# The limit only ends a run that hangs. A first run takes several minutes beside the gate's other checks.
play() { # OPTION...
    on h9 env -C /shared/ansible ANSIBLE_HOST_KEY_CHECKING=0 ANSIBLE_PIPELINING=1 ANSIBLE_TIMEOUT=20 \
        ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3 ANSIBLE_NOCOLOR=1 timeout 1200 \
        "${playbook[@]}" -i inventory.yaml --private-key /root/.ssh/test playbook.yaml "$@" </dev/null 2>&1 |
        tee "$run/play" | grep -E -A3 '^fatal|^failed|^\[?ERROR|^PLAY RECAP' && return
    # A run that has timed out has no summary.
    grep -q '^PLAY RECAP' "$run/play" || tail -n 5 "$run/play"
    return 1
}
changes_nothing() { play "$@" && ! grep -B3 '^changed' "$run/play"; }
set_variable() { sed -i "$1" "$example/inventory.yaml"; }
