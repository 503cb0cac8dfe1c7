import Foundation
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Runs containers with the real Podman, from an image that each host builds.
    @Suite(
        "Containers",
        .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement),
        .timeLimit(.minutes(5)))
    struct ContainerTests {
        /// The steps of the example's README, for its user and for root.
        ///
        /// The PID namespace ends the pause process that rootless Podman leaves behind. The
        /// containers.conf asks for everything that would move a container out of its run.
        private static let setup = """
            rm -rf /root/.local/share/holdfast
            useradd --create-home hello
            mkdir -p /srv/www && echo "Hello from a container" > /srv/www/index.html
            cp $examples/container/Containerfile /bin/busybox ~hello
            install -d -o hello -m 700 /run/hello
            cd ~hello
            HOME=/root podman build -q -t localhost/hello .
            (cat Containerfile; echo 'VOLUME /cache') > Cachefile
            HOME=/root podman build -q -t localhost/cache -f Cachefile .
            unshare --pid --fork --mount-proc runuser -u hello -- env XDG_RUNTIME_DIR=/run/hello sh -c \
                'podman build -q -t localhost/hello . && podman build -q -t localhost/cache -f Cachefile .'
            printf '%s\\n' '[containers]' 'cgroups="enabled"' '[engine]' \
                'cgroup_manager="systemd"' remote=true > /etc/containers/containers.conf
            """
        private static let registrations = "{/root,/home/hello}/.local/share/holdfast/containers/*"

        private static func run(_ body: (Cluster) throws -> Void) throws {
            try Cluster.runOnMachines(setup: Self.setup) { cluster in
                // Runs that are killed leave their state in /tmp, which the machines share.
                defer {
                    for host in cluster.hosts {
                        host.kill()
                        _ = try? cluster.shell(
                            "for f in \(Self.registrations); do "
                                + "[ ! -e $f ] || rm -rf /tmp/${f##*/}; done",
                            at: host)
                    }
                }
                try body(cluster)
            }
        }

        @Test("The example serves its port, and a container never runs on two hosts at once")
        func fencing() throws {
            try Self.run { cluster in
                try cluster.applyExample("container")
                let curl = "curl -sS http://127.0.0.1:8080/"
                for host in cluster.hosts {
                    try cluster.expectCommand(curl, at: host, prints: "Hello from a container")
                }
                let first = try cluster[cluster.waitUntilRunning("hello").host ?? ""]
                try cluster.expectCommand("chmod 777 /srv/shared")
                let users = ["root", "hello"]
                for user in users {
                    try cluster.apply(
                        """
                          \(user)-writer:
                            user: \(user)
                            hosts: {prefer: {host: \(first.name)}}
                            container: {image: localhost/hello, volumes: ["/srv/shared:/out"]}
                            shell: 'while sleep 0.05; do echo $HOLDFAST_TOKEN >> /out/\(user); done'
                        """)
                    _ = try cluster.waitUntilRunning("\(user)-writer", preferring: first.name)
                }
                /// Waits for both writers, and checks that no run wrote after a later one.
                func checkWriters(avoiding lost: TestHost) throws {
                    for user in users {
                        let tokens = try MonotonicClock.wait(60, for: "\(user) to write") {
                            let tokens = TestFile.read("\(cluster.scratch.path)/shared/\(user)")
                                .split(separator: "\n").compactMap { UInt64($0) }
                            let run = try? cluster.whereis(
                                "\(user)-writer", at: cluster.hosts.filter { $0 !== lost }[0])
                            let isWriting = tokens.filter { $0 == run?.token }.count >= 10
                            return run?.host != lost.name && isWriting ? tokens : nil
                        }
                        #expect(tokens == tokens.sorted() && Set(tokens).count > 1)
                    }
                }

                let frozen = first.cgroups?.processes ?? []
                let names = frozen.map { TestFile.read("/proc/\($0)/comm") }
                for name in ["conmon", "slirp4netns", "busybox", "sh"] {
                    #expect(names.contains(name + "\n"), "\(names)")
                }
                try cluster.expectCommand(curl, at: cluster.failOver("hello"), prints: "Hello")
                try checkWriters(avoiding: first)
                #expect(frozen.filter(ProcessTable.isAlive).count > 10)
                try cluster.heal()
                try MonotonicClock.wait(20, until: "the frozen containers to be killed") {
                    !frozen.contains(where: ProcessTable.isAlive)
                }

                // The host runs containers again, and removes those that were killed.
                for key in ["hello", "root-writer", "hello-writer"] {
                    try cluster.expectCommand("holdfast move \(key) \(first.name)")
                }
                try cluster.expectCommand(
                    "echo count $(ls \(Self.registrations) | wc -l) "
                        + "$(ls -d {/var/lib,/home/hello/.local/share}"
                        + "/containers/storage/*-containers/*/ | wc -l)",
                    at: first, prints: "count 3 3")

                let killed = first.cgroups?.processes ?? []
                first.killGuard()
                try checkWriters(avoiding: first)
                #expect(!killed.isEmpty && !killed.contains(where: ProcessTable.isAlive))
                try cluster.expectCommand(
                    "grep -E 'containers/storage/.*(merged|shm)|/netns-' /proc/mounts", at: first,
                    status: 1)
                try cluster.retryUntilSuccess(curl + " | grep Hello", at: first)
            }
        }

        @Test("C30: A task whose Podman fails after starting the container does not run again")
        func podmanFailsLate() throws {
            try Self.run { cluster in
                let wrapper = """
                    #!/bin/sh
                    /usr/bin/podman "$@" || exit
                    case "$*" in *" run --detach "*) sleep 2; sh /srv/shared/end $$; exit 125;; esac
                    """
                try TestFile.write(wrapper + "\n", to: cluster.scratch.path + "/shared/podman")
                for host in cluster.hosts {
                    try cluster.expectCommand(
                        "mount -t tmpfs -o mode=755 none /usr/local/sbin "
                            + "&& install /srv/shared/podman /usr/local/sbin", at: host)
                }
                let queue = """
                    version: 1
                    queues:
                      pay:
                        user: root
                        delivery: at most once
                        container: {image: localhost/hello, volumes: ["/srv/shared:/out"]}
                    """
                try TestFile.write(queue, to: cluster.scratch.path + "/shared/queue.yaml")
                try cluster.expectCommand("holdfast apply /srv/shared/queue.yaml")
                for (task, end) in [("killed", "kill -KILL $1"), ("failed", "true")] {
                    try cluster.expectCommand(
                        """
                        echo '\(end)' > /srv/shared/end
                        holdfast queue add pay --key \(task) --directory / -- \
                            /bin/sh -c 'echo paid >> /out/\(task)'
                        holdfast queue wait pay \(task) --timeout 50s
                        echo runs $(wc -l < /srv/shared/\(task))
                        """, prints: "runs 1")
                }
            }
        }

        @Test("G25: A container configures no process on the host, and reaches no socket of a run")
        func isolation() throws {
            try Self.run { cluster in
                // The loader reports a missing library of any process that obeys the variable.
                try cluster.expectCommand(
                    """
                    mkdir -m 777 /srv/data; printf 'LD_PRELOAD="/missing.so \\n"\\nTO=me\\n' > /srv/data/env
                    mkfifo input; exec 3<>input
                    holdfast run shell --attach --user root --require host=h1 -- cat <input &>/dev/null &
                    """)
                _ = try cluster.waitUntilRunning("shell")
                for user in ["root", "hello"] {
                    try cluster.apply(
                        """
                          \(user):
                            user: \(user)
                            hosts: {require: {host: h1}}
                            env: {BASH_ENV: '$(echo obeyed >&2)', PATH: /nowhere}
                            literal: true
                            env_file: /srv/data/env
                            container: {image: localhost/hello, volumes: ["/srv/data:/data"], init: false}
                            pre_start: [[bash, -c, 'echo hook $TO; env | grep -c ^TO=; true']]
                            on_failure: 'echo alert $TO; ! env 2>&1 | grep -e ^LD_ -e ^ERROR'
                            restart: never
                            shell: 'echo "<$LD_PRELOAD>"; /bin/busybox grep @holdfast /proc/net/unix | /bin/busybox grep -v -e -client/; exit 3'
                        """)
                    try cluster.retryUntilSuccess("holdfast history \(user) | grep 'exit.* 3'")
                    let log = try cluster.expectCommand("holdfast logs --raw \(user)")
                    #expect(log == "hook me\n0\n</missing.so \n>\n")
                    try cluster.expectCommand("holdfast alert test \(user)", prints: "alert me")
                }
                try cluster.expectCommand(
                    "echo A=1 > /srv/secret; ln -sf /srv/secret /srv/data/env; "
                        + "holdfast restart root --no-wait")
                try cluster.retryUntilSuccess("holdfast history root | grep 'symbolic link'")
                try cluster.expectCommand("holdfast stop shell")
            }
        }

        @Test("A container gets the job's settings and signals, and its failures are explained")
        func settings() throws {
            try Self.run { cluster in
                for host in cluster.hosts {
                    try cluster.expectCommand(
                        "printf 'SECRET=\"from\\nfile\"\\nPLAIN=hidden-value\\n' > /etc/secret; "
                            + "useradd --system --create-home plain", at: host)
                }
                try cluster.apply(
                    """
                      signals:
                        user: hello
                        env: {CONTAINER_HOST: "unix:///nowhere"}
                        env_file: /etc/secret
                        ulimits: {nofile: 777}
                        container: {image: localhost/hello, user: "33", directory: /bin}
                        shell: |
                          trap 'echo reloaded' HUP; trap 'echo interrupted; exit 0' INT
                          echo $HOLDFAST_KEY $SECRET $(id -u) $PWD $(ulimit -n) \
                            ${LOGNAME:-unset} >/dev/stderr
                          while :; do sleep 0.1; done
                        reload: HUP
                        stop: {signal: INT}
                      slow:
                        user: hello
                        container: {image: localhost/hello, ports: [80], volumes: ["/srv/www:/www"]}
                        shell: 'sleep 2; exec busybox httpd -f -p $PORT -h /www'
                        port: 8081
                      tick:
                        user: root
                        container: {image: localhost/cache, disposable: [/cache], command: [sh, -c, 'echo >/cache/a && exit 3']}
                        schedule: {every: 24h}
                      no-mount: {user: hello, container: localhost/cache, restart: never}
                      no-image: {user: hello, container: localhost/missing, restart: never}
                      no-ids: {user: plain, container: localhost/hello, restart: never}
                      no-home: {container: localhost/hello, restart: never}
                    """)
                _ = try cluster.waitUntilRunning("slow")
                try cluster.expectCommand("curl -sS http://127.0.0.1:8081/", prints: "Hello")

                let first = try cluster.waitUntilRunning("signals")
                try cluster.retryUntilSuccess(
                    "holdfast logs signals | grep 'signals from file 33 /bin 777 unset'", within: 10
                )
                try cluster.expectCommand(
                    "grep -l 'hidden-valu[e]' /proc/*/cmdline 2>&- | wc -l | grep -x 0")
                try cluster.expectCommand("holdfast reload signals")
                try cluster.retryUntilSuccess("holdfast logs signals | grep reloaded", within: 10)
                try cluster.expectCommand("holdfast stop signals")
                try cluster.expectCommand("holdfast logs signals", prints: "interrupted")
                #expect(try cluster.whereis("signals", at: cluster.hosts[0]).last?.code == 0)
                #expect(!ProcessTable.isAlive(first.pid ?? 0))

                // SIGKILL reaches the container, and the next one can publish its port.
                let slow = try cluster.waitUntilRunning("slow")
                try cluster.expectCommand("holdfast signal slow KILL")
                _ = try cluster.waitUntilRunning("slow", above: slow.token ?? 0)
                try cluster.expectCommand("! holdfast history slow | grep grace")
                try cluster.expectCommand("curl -sS http://127.0.0.1:8081/", prints: "Hello")

                _ = try cluster.shell("holdfast run-now tick")
                try cluster.retryUntilSuccess(
                    "holdfast history tick | grep -E 'exit.* 3'", within: 20)
                for (key, text) in [
                    ("no-image", "has no image localhost/missing"), ("no-mount", "VOLUME /cache"),
                    ("no-ids", "usermod --add-subuids"), ("no-home", "no writable home"),
                ] {
                    try cluster.expectCommand(
                        "holdfast show \(key) | tr -s ' \\n' ' '", prints: text)
                    try cluster.expectCommand("holdfast history \(key)", prints: "h1", "h2", "h3")
                }
            }
        }
    }
}
