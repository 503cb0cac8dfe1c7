import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Descriptors that block in the kernel do not stall the agent's event loops")
    struct BlockedEventLoopTests {
        @Test(
            "Lingering sockets that one client sends do not delay other clients",
            .enabled(if: Privileges.canChangeUser))
        func lingeringSockets() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3)) { cluster in
                let host = cluster.hosts[0]
                // The agent is suspended while the sockets are sent, so it is the process that
                // closes the last reference.
                try cluster.expectCommand(
                    """
                    python3 - <<'END'
                    import contextlib, ctypes, os, signal, socket, struct
                    def connect(path):
                        client = socket.socket(socket.AF_UNIX); client.settimeout(15)
                        client.connect(path); return client
                    probe = connect('\(host.socket)')
                    agent = struct.unpack('3i', probe.getsockopt(1, socket.SO_PEERCRED, 12))[0]
                    # Where SO_PASSRIGHTS (83) exists, check it, and undo it to act as an older kernel.
                    if ctypes.CDLL(None).setsockopt(probe.fileno(), 1, 83, bytes(4), 4) == 0:
                        with contextlib.suppress(PermissionError):
                            socket.send_fds(probe, [b'G'], [1]); exit('a descriptor was accepted')
                        for number in os.listdir(f'/proc/{agent}/fd'):
                            copy = ctypes.CDLL(None).syscall(438, os.pidfd_open(agent), int(number), 0)
                            ctypes.CDLL(None).setsockopt(copy, 1, 83, struct.pack('i', 1), 4)
                    sink = socket.create_server(('127.0.0.1', 0))
                    for path, request in [
                        ('\(host.socket)', b'GET /healthz HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n'),
                        ('\(host.socket.dropLast(5)).d/.any', b'missing\\n')]:
                        senders = [connect(path) for _ in range(8)]
                        os.kill(agent, signal.SIGSTOP)
                        for sender in senders:
                            with socket.create_connection(sink.getsockname()) as full:
                                full.send(bytes(1 << 24), socket.MSG_DONTWAIT)
                                full.setsockopt(1, socket.SO_LINGER, struct.pack('2i', 1, 60))
                                socket.send_fds(sender, [b'G'], [full.fileno()])
                        os.kill(agent, signal.SIGCONT)
                        for _ in range(3):
                            client = connect(path); client.send(request); client.recv(1)
                    END
                    """)
            }
        }

        @Test("A job that holds the lock of its pipe does not delay the output of other jobs")
        func lockedPipe() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3)) { cluster in
                let program =
                    "import os, socket; a, b = socket.socketpair(); "
                    + "os.write(1, bytes(200000)); os.splice(a.fileno(), 1, 1)"
                try cluster.apply(
                    """
                      locker: {command: [/usr/bin/python3, -c, "\(program)"]}
                      talker: {command: [/bin/sh, -c, "sleep 2; echo heard; sleep 100"]}
                    """)
                try cluster.retryUntilSuccess(
                    "timeout 3 holdfast logs talker | grep heard", within: 15)
            }
        }

        @Test(
            "A job that holds the lock of its pipe keeps no agent from exiting or re-executing",
            .timeLimit(.minutes(2)))
        func lockedPipeAndRestart() throws {
            // The lease must outlast the waits, because freezing the job releases the lock.
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 60)) { cluster in
                let host = cluster.hosts[0]
                let fifo = cluster.scratch.path + "/go"
                try cluster.expectCommand("mkfifo -m 666 \(fifo)")
                let program =
                    "import os, socket; a, b = socket.socketpair(); open('\(fifo)').read(); "
                    + "os.write(1, b'x'); os.splice(a.fileno(), 1, 1)"
                try cluster.apply(
                    """
                      locker: {command: [/usr/bin/python3, -c, "\(program)"]}
                      counter: {shell: "for n in $(seq 9999); do echo $n; sleep 0.05; done"}
                    """)
                // Suspend the agent, so that unread output remains when the job takes the lock.
                let first = try #require(host.agent).processID
                try cluster.expectCommand(
                    "{ kill -STOP \(first); } > \(fifo); sleep 1; kill -CONT \(first)")
                for signal in [SIGUSR1, SIGTERM, SIGKILL] {
                    let agent = try #require(host.agent)
                    // A thread of the agent, or of its newest child, waits for the pipe's lock.
                    try cluster.retryUntilSuccess(
                        "for p in \(agent.processID) $(pgrep -nP \(agent.processID)); do "
                            + "cat /proc/$p/task/*/status; done | grep '^State:.D'", within: 15)
                    let starts = Self.startCount(of: host)
                    // The output that arrives while the agent hangs must stay in the pipe.
                    if signal == SIGKILL {
                        kill(agent.processID, SIGSTOP)
                        usleep(300_000)
                    }
                    kill(agent.processID, signal)
                    if signal != SIGUSR1 { try Self.startNextAgent(on: host) }
                    try MonotonicClock.wait(15, until: "the next agent to serve") {
                        Self.startCount(of: host) > starts
                    }
                }
                try cluster.retryUntilSuccess(
                    "a=$(holdfast logs counter -n 1); sleep 0.3; holdfast logs counter -n 9999 > out; "
                        + "[ $(tail -1 out) -gt $a ] && seq $(tail -1 out) | cmp - out")
            }
        }

        @Test("The agent restarts itself and reads output again if its keeper is killed")
        func killedKeeper() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let agent = try #require(cluster.hosts[0].agent).processID
                try cluster.apply("  clock: {shell: 'while sleep 0.1; do date +%s%N; done'}")
                try cluster.expectCommand("kill -9 $(pgrep -x -P \(agent) hf-keeper)")
                try cluster.retryUntilSuccess(
                    "now=$(date +%s%N); sleep 0.5; [ $(holdfast logs clock -n 1) -gt $now ]")
            }
        }

        @Test(
            "Locked pipes from clients and jobs block neither the agent's loops nor its exit",
            .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(2)),
            arguments: [true, false])
        func sentPipes(isOldKernel: Bool) throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                if isOldKernel {
                    host.machineSetup = "exec python3 -c '\(Self.hidePassRights)' \"$@\""
                    try host.restartAgent()
                }
                let agent = try #require(host.agent).processID
                let script = cluster.scratch.path + "/attack.py"
                try cluster.expectCommand(
                    "cat > \(script) <<'END'\n\(Self.sendLockedPipes)\nEND\nchmod 644 \(script)")
                try cluster.apply(
                    """
                      evil: {command: [/usr/bin/python3, \(script)], socket: evil.sock,
                        directory: \(cluster.scratch.path), user: \(TestAccount.jobs.name)}
                    """)
                let directory = host.socket.dropLast(5) + ".d"
                try cluster.retryUntilSuccess("test -S evil.sock -a -S \(directory)/evil.sock")
                let attacker = try ChildProcess(
                    ["/usr/bin/python3", script, "\(agent)", host.socket, String(directory)],
                    output: cluster.scratch.path + "/attack.log")
                defer { attacker.kill() }
                try cluster.retryUntilSuccess("test -s attack.log", within: 40)
                try cluster.expectCommand("cat attack.log", prints: "done")
                // The keeper closes many blocked connections on one thread.
                try cluster.expectCommand(
                    "[ $(ps -o nlwp= -p $(pgrep -x -P \(agent) hf-keeper)) -lt 12 ]")
                kill(agent, SIGKILL)
                try Self.startNextAgent(on: host)
                try host.waitUntilResponding()
                try cluster.retryUntilSuccess("grep disconnected attack.log", within: 10)
            }
        }

        private static func startCount(of host: TestHost) -> Int {
            TestFile.read(host.agentLog).split(separator: "\n").count { $0.contains("serving") }
        }

        private static func startNextAgent(on host: TestHost) throws {
            try MonotonicClock.wait(10, until: "the agent to exit") { host.agent?.isAlive != true }
            try host.startAgent()
        }

        /// A program that executes its arguments with a seccomp filter that hides `SO_PASSRIGHTS`.
        private static let hidePassRights = """
            import ctypes, os, struct, sys
            call = {"x86_64": 54, "aarch64": 208}[os.uname().machine]  # setsockopt, then getsockopt
            rules = [
                (0x20, 0, 0, 0), (0x15, 1, 0, call), (0x15, 0, 3, call + 1), (0x20, 0, 0, 32),
                (0x15, 0, 1, 83), (6, 0, 0, 0x50000 + 92), (6, 0, 0, 0x7fff0000)]
            code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *r) for r in rules))
            program = struct.pack("HP", len(rules), ctypes.addressof(code))
            assert ctypes.CDLL(None).prctl(22, ctypes.c_long(2), program) == 0
            os.execvp(sys.argv[1], sys.argv[1:])
            """

        /// A job that answers with locked pipes or, with arguments, a client that sends them.
        private static let sendLockedPipes = """
            import contextlib, os, resource, signal, socket, struct, sys, threading, time
            resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
            silent, (reader, writer) = socket.socketpair(), os.pipe()
            # Each of these has its own last close, which needs the lock that splice holds.
            pipes = [os.open(f'/proc/self/fd/{reader}', os.O_RDONLY) for _ in range(400)]
            threading.Thread(target=os.splice, args=(silent[0].fileno(), writer, 1), daemon=True).start()
            time.sleep(0.3)
            def attack(peer, flags=0):
                # A refused pipe stays open, because its close would block this process.
                with contextlib.suppress(PermissionError):
                    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack('i', pipes[-1]))]
                    peer.sendmsg([b'G'], rights, flags); os.close(pipes.pop())
            def connect(path):
                client = socket.socket(socket.AF_UNIX); client.connect(path)
                client.settimeout(10); return client
            @contextlib.contextmanager
            def suspended(agent):
                os.kill(agent, signal.SIGSTOP); time.sleep(0.1)
                yield
                os.kill(agent, signal.SIGCONT)
            if len(sys.argv) == 1:
                os.umask(0)
                server = socket.socket(socket.AF_UNIX); server.bind('evil.sock'); server.listen()
                for _ in range(100):
                    peer = server.accept()[0]
                    with contextlib.suppress(OSError):
                        request = peer.recv(1); peer.send(b'k')
                        if request == b'a': time.sleep(1); attack(peer)
                    peer.close()
            agent, api, jobs = int(sys.argv[1]), sys.argv[2], sys.argv[3]
            probes = {
                api: b'GET /healthz HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n', jobs + '/.any': b'missing\\n',
                jobs + '/evil.sock': b'p'}
            def probe():
                for path, request in probes.items():
                    client = connect(path); client.send(request); assert client.recv(1), path
            for path in probes:
                with suspended(agent):
                    senders = [connect(path) for _ in range(300 if path == api else 4)]
                    for index, sender in enumerate(senders): attack(sender, socket.MSG_OOB * (index % 2))
                for sender in senders: sender.close()
                probe()
            client = connect(jobs + '/evil.sock'); client.send(b'a'); assert client.recv(1) == b'k'
            with suspended(agent): time.sleep(1.5)
            probe()
            # Leave pipes in open connections and in the backlogs for the agent's exit.
            held = [connect(api) for _ in range(3)]; probe()
            os.kill(agent, signal.SIGSTOP); time.sleep(0.1)
            for sender in [held[0], held[2]] + [connect(path) for path in probes]: attack(sender)
            print('done', flush=True)
            held[1].settimeout(30); assert held[1].recv(1) == b''
            print('disconnected', flush=True)
            time.sleep(60)
            """
    }
}
