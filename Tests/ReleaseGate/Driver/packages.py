"""The Debian packages that the checks need."""

import re
from pathlib import Path


def of_phase(phase):
    """Returns the packages of a phase. They are installed first, because machines overlay this one's files."""
    tests = "curl fish python3-jsonschema perl iproute2 nftables e2fsprogs openssh-client strace zsh "
    machines = "iproute2 systemd-container "
    if phase == "manual":
        pages = "".join(page.read_text() for page in [Path("README.md"), *Path("Sources/Documentation").rglob("*.md")])
        return (machines + " ".join(re.findall(r"<!-- test: needs (.*) -->", pages))).split()
    return {
        "components": tests,
        "end-to-end": tests + "postgresql-15 redis-server celery python3-redis nginx-light iputils-arping podman crun "
                              "slirp4netns uidmap catatonit busybox-static golang-go openssh-server gunicorn python3-flask "
                              "python3-fastapi python3-uvicorn fossil socat",
        "sanitizer": tests,
        "confined": tests + "python3-seccomp tini",
        "scripts": "python3-pytest shellcheck",
        "chaos": tests,
        "etcd": tests + "etcd-server etcd-client",
        "postgresql": tests + "postgresql-15 pgbouncer",
        "disks": "e2fsprogs iproute2 python3-fusepy",
        "logind": machines + "dbus libpam-systemd sudo podman crun busybox-static",
        "interruptions": "iproute2 postgresql-15 strace tini",
        "budgets": "valgrind",
        "install": machines + "curl nftables nginx-light rpm",
        "upgrade": tests + machines + "postgresql-15",
        "release": machines + "ansible-core ansible-lint apt-utils curl gnupg openssh-client openssh-server "
                              "postgresql-15 python3-apt python3-venv rpm sudo",
        "limits": "binutils busybox-static cpio qemu-system-x86 systemd",
        "systems": machines + "binutils busybox-static catatonit crun curl debian-archive-keyring libpq5 mmdebstrap "
                              "podman rpm slirp4netns uidmap",
        "interfaces": "chromium curl python3-venv python3-pytest golang-go",
    }.get(phase, "").split()
