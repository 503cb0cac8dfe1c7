extension JobField {
    /// The settings of systemd, Compose, supervisord and Kubernetes, with their equivalents.
    static let foreignFields = [String: YAMLFieldRejection](groups: [
        "execstart entrypoint": .synonymFor("command"),
        "workingdirectory working_dir workingdir": .synonymFor("directory"),
        "environmentfile environment_file env_files envfrom dotenv": .synonymFor("env_file"),
        "runtimedirectory": .synonymFor("runtime_directory"),
        "statedirectory": .synonymFor("state_directory"),
        "cachedirectory": .synonymFor("cache_directory"),
        "logsdirectory": .synonymFor("logs_directory"),
        "after requires wants bindsto needs depends dependencies": .synonymFor("depends_on"),
        "before": .notApplicable("add this job to 'depends_on' of the job that starts later"),
        "priority": .notApplicable("order jobs with 'depends_on', or set 'nice'"),
        "execstartpre exec_start_pre before_start initcontainers": .synonymFor("pre_start"),
        "execstartpost post_start poststart": .notApplicable(
            "define a second job with 'restart: on-failure' and 'depends_on'"),
        "execstop pre_stop prestop": .synonymFor("stop: {command: …}"),
        "execstoppost post_stop": .notApplicable(
            "no command can run after a host fails; clean up in 'pre_start' instead"),
        "killsignal stop_signal": .synonymFor("stop: {signal: …}"),
        "timeoutstopsec stop_grace_period terminationgraceperiodseconds": .synonymFor(
            "stop: {grace: …}"),
        "killmode stopasgroup killasgroup": .notApplicable(
            "Holdfast always stops all processes of a job"),
        "execreload exec_reload reloadsignal": .synonymFor("reload"),
        "pidfile": .synonymFor("pid_file"),
        "type": .notApplicable(
            "for Type=notify, set 'ready: notify'; for Type=forking, set 'pid_file'; for "
                + "Type=oneshot, set 'restart: never'"),
        "readiness readinessprobe startupprobe": .synonymFor("ready"),
        "startsecs": .synonymFor("ready: {after: …}"),
        "timeoutstartsec start_timeout start_period": .synonymFor("ready: {timeout: …}"),
        "min_healthy_time": .notApplicable("use 'holdfast apply --min-healthy-time'"),
        "healthcheck health_check liveness livenessprobe check": .synonymFor("health"),
        "watchdog interval": .belongs(under: "health"),
        "watchdogsec": .synonymFor("health: {watchdog: …}"),
        "successexitstatus exitcodes exit_codes": .synonymFor("success_codes"),
        "move_after": .belongs(under: "restart"),
        "restartsec": .synonymFor("restart: {delay: …}"),
        "startretries startlimitburst": .synonymFor("restart: {limit: …}"),
        "rlimits": .synonymFor("ulimits"),
        "nofile memlock core nproc": .belongs(under: "ulimits"),
        "limitnofile minfds": .synonymFor("ulimits: {nofile: …}"),
        "limitmemlock": .synonymFor("ulimits: {memlock: …}"),
        "limitcore": .synonymFor("ulimits: {core: …}"),
        "limitnproc minprocs": .synonymFor("ulimits: {nproc: …}"),
        "resources": .synonymFor("limits"),
        "memory cpus pids": .belongs(under: "limits"),
        "memorymax memorylimit mem_limit": .synonymFor("limits: {memory: …}"),
        "cpuquota cpu": .synonymFor("limits: {cpus: …}"),
        "tasksmax pids_limit": .synonymFor("limits: {pids: …}"),
        "ambientcapabilities capabilityboundingset cap_add cap_drop": .synonymFor("capabilities"),
        "privatetmp": .synonymFor("protect: [tmp]"),
        "protectsystem": .synonymFor("protect: [system]"),
        "protecthome": .synonymFor("protect: [home]"),
        "nonewprivileges": .synonymFor("protect: [privileges]"),
    ])
}
