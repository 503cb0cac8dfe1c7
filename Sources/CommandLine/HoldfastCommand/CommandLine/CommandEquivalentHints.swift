internal import HoldfastCore

/// Suggests the Holdfast equivalents of commands and options that users know from kubectl, Nomad,
/// systemd and etcd.
enum CommandEquivalentHints {
    /// A Holdfast command, with its purpose and the names that other tools use for it.
    struct Command {
        var purpose: String
        var usage: String
        var foreignNames: [String]

        /// Creates an entry of the hint table.
        ///
        /// - Parameters:
        ///   - purpose: A verb phrase, such as "list jobs".
        ///   - usage: The command line after `holdfast`.
        ///   - foreignNames: The names that users may try, separated by commas.
        init(_ purpose: String, _ usage: String, _ foreignNames: String) {
            self.purpose = purpose
            self.usage = usage
            self.foreignNames = foreignNames.split(separator: ",").map(String.init)
        }
    }

    static let commands: [Command] = [
        .init("list jobs", "ps", "list,ls,jobs,job,pods,services,list-units,list-jobs,locks"),
        .init("list hosts", "hosts", "nodes,node,members,member,peers,servers,server,host"),
        .init("validate a file", "check FILE", "validate,lint,verify"),
        .init("convert a systemd unit", "import systemd FILE", "convert,migrate"),
        .init("preview changes", "diff FILE", "plan,dry-run"),
        .init("create or update jobs", "apply FILE", "create,deploy,submit,update,daemon-reload"),
        .init("roll back a job", "undo JOB", "rollback,roll-back,revert,rollout"),
        .init("list the revisions of a job", "revisions JOB", "versions,releases"),
        .init("restore a backup", "init NAME --from FILE", "restore"),
        .init("create a backup", "backup FILE", "snapshot,dump,save"),
        .init("show the details of a job", "show JOB", "describe,inspect"),
        .init("print a job definition", "get JOB", "cat,export,edit"),
        .init("print the version", "--version", "version"),
        .init("check the cluster", "status", "health,info,cluster,cluster-info,endpoint"),
        .init("delete a job", "delete JOB", "rm,del,purge"),
        .init("stop a job", "stop JOB", "kill,disable,cancel"),
        .init("start a job", "start JOB", "enable,reset-failed"),
        .init("send a signal to a job", "signal JOB HUP", "send-signal,sig"),
        .init("check whether a job is running", "whereis JOB", "is-active,where"),
        .init("print the output of a job", "logs JOB", "log,tail,journal"),
        .init("run a command once", "run JOB --attach -- COMMAND", "exec"),
        .init("list schedules", "timers", "list-timers,cron,crontab,cronjobs,schedules"),
        .init("run a scheduled job now", "run-now JOB", "trigger,dispatch"),
        .init("see who changed what", "events --audit", "audit"),
        .init("silence alerts", "alert silence JOB --for 1h", "silence,mute,alert mute"),
        .init("end a silence", "alert unsilence JOB", "unsilence,unmute,alert unmute"),
        .init("list alerts", "alert list", "alerts,silences"),
        .init("pause a schedule", "pause JOB", "suspend"),
        .init("resume a schedule", "resume JOB", "unpause"),
        .init("move all jobs off a host", "drain HOST", "cordon,evict"),
        .init("let a host run jobs again", "undrain HOST", "uncordon"),
        .init("spread jobs over the hosts", "balance", "rebalance"),
        .init("create a cluster", "init NAME", "bootstrap"),
        .init("create an invitation", "invite", "token,join-token"),
        .init("remove a host", "remove HOST", "force-leave"),
        .init("replace a failed host with this one", "join --in-place-of HOST", "replace"),
        .init("delete the cluster, on its last host", "leave --destroy NAME", "destroy,reset"),
        .init("rotate the key of this host", "rekey", "rotate-key"),
        .init("break a lock", "lock KEY --break", "unlock,release"),
        .init("store a value", "kv put KEY VALUE", "put,kv create,kv add"),
        .init("overwrite a value", "kv put KEY VALUE --replace", "set,kv set,kv write,kv update"),
        .init("watch a key", "kv watch KEY", "watch"),
        .init("list keys", "kv list", "kv keys"),
        .init("list buckets", "kv list --buckets", "kv buckets"),
        .init("print a value", "kv get KEY", "kv read,kv cat,kv show,kv describe"),
        .init("delete a key", "kv delete KEY", "kv del,kv rm,kv remove,kv drop"),
        .init("list queues", "queue list", "queues,tasks,queue status,queue ps,queue info"),
        .init(
            "add a task", "queue add QUEUE -- COMMAND",
            "enqueue,queue push,queue put,queue submit,queue enqueue,queue run"),
        .init("create a queue from a jobs file", "apply FILE", "queue create,queue new"),
        .init(
            "show a task", "queue show QUEUE TASK",
            "queue get,queue describe,queue inspect,queue logs"),
        .init(
            "retry tasks", "queue retry QUEUE --state failed", "retry,queue requeue,queue restart"),
        .init(
            "delete a task", "queue delete QUEUE TASK",
            "queue drop,queue del,queue rm,queue remove,queue cancel,queue purge"),
        .init("keep new tasks from starting", "pause QUEUE", "queue stop,queue pause"),
        .init("resume a queue", "resume QUEUE", "queue start,queue resume"),
        .init(
            "list sequences", "seq list",
            "sequences,seq info,seq show,seq get,seq describe,seq status"),
        .init("allocate a number", "seq next NAME", "seq new,seq incr,seq increment"),
        .init("delete a sequence", "seq delete NAME", "seq del,seq rm,seq remove,seq drop"),
        .init("print this host's number", "seq mine NAME", "seq host-id,seq id"),
    ]

    /// Groups of option names with a similar meaning.
    ///
    /// For an unknown option, the hint suggests the first name in its group that the command
    /// supports.
    private static let synonyms = [
        "--lines --count --number --tail --limit --last -n", "--times --timestamps --timestamp",
        "--until --ttl --expire --expires --lease", "--timeout --time-limit --wait --deadline -w",
        "--follow --watch -f -w", "--json --output --format --write-out -o",
        "--yes --force --assume-yes --auto-approve -y -f", "--replace --overwrite --force -f",
        "--in-place-of --replace", "--via --at --address", "--local --host", "--above --after",
        "--after-index --since",
        "--no-wait --detach --no-block --async -d", "--bucket --namespace -n",
        "--if-token --cas --revision --rev", "--directory --cwd --workdir --chdir --dir",
        "--env --setenv --environment -e", "--user --uid -u", "--host --node",
        "--require --constraint --selector --label", "--in --delay --after", "--key --id",
        "--for --duration --ttl", "--jobs --parallel --concurrency -P", "--state --status",
        "--hosts --nodes", "--file -f",
    ]

    static func hint(forCommand name: String) -> String? {
        Self.commands.first { $0.foreignNames.contains(name) }
            .map { "to \($0.purpose), run '\("holdfast " + $0.usage)'" }
    }

    /// Returns a hint for an unknown option, usually the entry of `names` that is closest in
    /// meaning or spelling.
    static func hint(forOption option: String, of command: String, among names: [String]) -> String?
    {
        // Nomad writes long options with one dash.
        let long = option.hasPrefix("--") || option.count <= 2 ? option : "-" + option
        switch (command, long) {
        case ("apply", "--dry-run"): return Self.hint(forCommand: "plan")
        case ("get", "--previous"):
            return "use --revision N with a number from 'holdfast revisions JOB'"
        case ("kv get", "--prefix"), ("kv list", "--prefix"):
            return "to list the keys with a prefix, run 'holdfast kv list PREFIX'"
        case ("logs", "--previous"), ("logs", "-p"):
            return "to select a run, use --run last, --run failed or --run TOKEN"
        case (_, "-f"), (_, "--file"), (_, "--filename"):
            guard ["apply", "check", "diff", "backup"].contains(command) else { break }
            return "pass the file as an argument: holdfast \(shell: command) FILE"
        default: break
        }
        let synonym = Self.synonyms.map { $0.split(separator: " ").map(String.init) }
            .filter { $0.contains(long) }.joined().first { names.contains($0) }
        // A single letter is too short for a spelling suggestion.
        let spelled = names.filter { long.hasPrefix("--") && $0.hasPrefix("--") }
        let nearest =
            spelled.first { $0 == long } ?? synonym ?? SpellingSuggestion.nearest(
                to: long, among: spelled)
            ?? spelled.first { long.count > 3 && $0.hasPrefix(long) }
        return nearest.map { "did you mean \($0)?" }
    }
}
