import HoldfastShell
import Testing

@Suite("Commands that delegate work to a daemon")
struct DaemonDelegatingCommandTests {
    private static func client(inScript script: String) -> String? {
        DaemonDelegatingCommand.find(in: ["/bin/sh", "-c", script])?.client
    }

    @Test(
        "A daemon client is detected in a command and in a shell line",
        arguments: [
            ("docker run --rm app", "docker run"),
            ("/usr/bin/docker start -a app", "docker start"),
            ("docker -H tcp://x --debug exec app true", "docker exec"),
            ("docker container run app", "docker container run"),
            ("docker compose -f a.yml --ansi=never up", "docker compose up"),
            ("docker-compose -p x up -d", "docker-compose up"),
            ("ctr -n k8s.io run image id", "ctr run"),
            ("ctr t start id", "ctr t start"),
            ("nerdctl run app", "nerdctl run"),
            ("podman run app", "podman run"),
            ("systemd-run --wait /bin/app", "systemd-run"),
            ("systemctl --user start app", "systemctl start"),
            ("service app restart", "service restart"),
            ("systemctl --now enable app", "systemctl enable --now"),
            ("at -f job now", "at"),
            ("/usr/bin/batch", "batch"),
            ("ssh db backup -N", "ssh"),
            ("ssh -oBatchMode=yes -l Nick db", "ssh"),
            ("kubectl -n prod exec pod -- app", "kubectl exec"),
            ("sudo -Eu app A=1 docker run app", "docker run"),
            ("sudo --user app -- docker run app", "docker run"),
            ("/usr/bin/env -i -u B A=1 nice -n 5 timeout -s KILL 5m ssh db app", "ssh"),
            ("exec nohup setsid flock -w 5 /tmp/lock docker run app", "docker run"),
            ("xargs -n 1 -P4 docker run", "docker run"),
            ("runuser -u app -- docker run app", "docker run"),
        ])
    func commands(line: String, client: String) {
        #expect(
            DaemonDelegatingCommand.find(in: line.split(separator: " ").map(String.init))?.client
                == client)
        #expect(Self.client(inScript: line) == client)
    }

    @Test(
        "A daemon client is detected anywhere in a script",
        arguments: [
            "cd /srv && docker run app", "true; docker run app", "false || docker run app",
            "cat a|docker run -i app", "docker pull app\ndocker run app",
            "sleep 1 & docker run app",
            "A='b c' docker run app", "\"docker\" 'run' app", "docker \\\n  run app",
            "2>&1 >log docker run app", "(docker run app)", "{ docker run app; }",
            "if true; then docker run app; fi", "while ! docker run app; do :; done",
            "id=$(docker run -d app)", "echo \"id: $(docker run app)\"", "echo `docker run app`",
            "docker run -m $(( (1 + 2) * 3 )) app", "case $1 in a|b) docker run app ;; esac",
            "bash -o pipefail -ec 'sudo sh -c \"docker run app\"'", "su - app -c 'docker run app'",
            "flock /tmp/lock -c 'docker run app'", "env -S 'docker run app'", "eval docker run app",
            "cat <<-END\n\tssh db\n\tEND\ndocker run app", "echo a#b; docker run app",
            "cat <<<text\ndocker run app", "start() { docker run app; }; start",
        ])
    func scripts(script: String) { #expect(Self.client(inScript: script) == "docker run") }

    @Test(
        "A command that delegates no work produces no warning",
        arguments: [
            "echo docker run", "echo 'a; docker run app'", "echo \"a && ssh db\"",
            "echo a \\; ssh db",
            "echo '$(docker run app)'", "true # ; docker run app", "docker ps", "docker logs run",
            "docker ps --filter run", "docker compose down", "docker build -t run .", "docker",
            "ctr images ls", "systemctl status app", "systemctl --user is-active app",
            "systemctl try-restart app", "systemctl reload app", "systemctl enable app",
            "systemctl disable --now app", "kubectl get pods", "service app status", "at -l",
            "/opt/billing/batch --all",
            "ssh -fNL 80:a:80 db", "ssh db -N", "ssh-keygen -A", "systemd-run --version",
            "command -v ssh", "sudo -u ssh id", "sh deploy.sh -c ssh", "cat >at", "cat < ssh",
            "cat <<'END'\nssh db\nEND", "case $1 in\nat|batch) id ;;\nssh) id ;; esac",
            "for at in a; do id; done", "echo $((at + 1))", "$(pwd)ssh db", "runc run app", "",
        ])
    func harmless(script: String) { #expect(Self.client(inScript: script) == nil) }

    @Test(
        "A login session is found in each usual form, and counts only outside a job",
        arguments: [
            ("su - app -c work", "su -l"), ("/bin/su -l app -c work", "su -l"),
            ("su app -lc work", "su -l"), ("su -c work --login app", "su -l"),
            ("su -s /bin/sh app -c work", "su"), ("echo work | su app", "su"),
            ("runuser -l app -c work", "runuser -l"), ("nice runuser - app -c work", "runuser -l"),
            ("sudo -iu app work", "sudo -i"), ("sudo -u app --login work", "sudo -i"),
            ("cd /; sudo su - app -c work", "su -l"), ("runuser -u app -- ls -l -", nil),
            ("runuser app -c 'ls -l'", nil), ("sudo -u app grep -i a", nil), ("su --help", nil),
            ("bash -lc work", nil),
        ])
    func loginSessions(script: String, client: String?) {
        #expect(DaemonDelegatingCommand.find(inJob: ["/bin/sh", "-c", script]) == nil)
        #expect(Self.client(inScript: script) == client)
    }

    @Test(
        "G32: The guard judges one program, and agrees with 'check' about the daemons of a host",
        arguments: [
            ("/usr/bin/docker run app", true), ("/snap/bin/docker compose up", true),
            ("/bin/systemctl -q restart app", true), ("/usr/sbin/service secret start", true),
            ("/usr/bin/at now", true), ("./systemd-run app", true), ("incus exec a -- b", true),
            ("/usr/bin/docker run app --help", true), ("/usr/bin/docker run --help", false),
            ("docker compose up --dry-run", false), ("at -V", false),
            ("systemctl -H db restart a", false), ("/usr/bin/docker ps", false),
            ("/bin/systemctl try-restart app", false),
            ("/opt/billing/batch", false), ("/usr/bin/ssh db work", false),
            ("kubectl exec a", false),
            ("sbatch job", false), ("pm2 start app", false), ("supervisorctl restart app", false),
            ("/usr/bin/env docker run app", false), ("/usr/bin/su - app", false), ("/", false),
        ])
    func programs(line: String, isRefused: Bool) {
        let words = line.split(separator: " ").map(String.init)
        let handoff = DaemonDelegatingCommand.find(executing: words[0]) { Array(words.dropFirst()) }
        #expect((handoff != nil) == isRefused)
        guard let handoff else { return }
        #expect(handoff == DaemonDelegatingCommand.find(inJob: words))
        #expect(!handoff.refusal.contains("secret") && handoff.refusal.utf8.count < 250)
    }

    @Test("Without a shell, an argument is never parsed as a script")
    func arguments() {
        #expect(DaemonDelegatingCommand.find(in: ["echo", "a", ";", "docker", "run"]) == nil)
        #expect(DaemonDelegatingCommand.find(in: ["python3", "-c", "at = 1"]) == nil)
        #expect(DaemonDelegatingCommand.find(in: []) == nil)
    }

    @Test(
        "Malformed and deeply nested scripts are parsed without a crash",
        arguments: ["$(", "(", ")", "`", "\"", "'", "\\", "<<", "$((", "eval ", "sudo ", "a|)(\n"])
    func malformed(piece: String) {
        #expect(Self.client(inScript: String(repeating: piece, count: 5001)) == nil)
    }
}
