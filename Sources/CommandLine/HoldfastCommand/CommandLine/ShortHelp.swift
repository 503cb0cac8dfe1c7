/// The output of `holdfast --help`, which fits a terminal of 24 lines and 80 columns.
enum ShortHelp {
    /// The command lines that print it.
    static let requests = [[], ["--help"], ["-h"], ["-help"], ["help"]]

    static let text = """
        Holdfast runs one instance of each job in a cluster, with automatic failover.

          dev       Try a cluster of three hosts on this machine.
          init      Create a cluster. Add hosts with 'invite' and 'join'.
          apply     Create or update the jobs and queues in a jobs file.
          undo      Roll back a job to the last revision that ran well.
          run       Run a command as a job.
          lock      Run a command while holding a cluster-wide lock.
          ps        List the jobs, with their states and hosts.
          show      Show a job's state, why it failed, and when it runs next.
          logs      Show the output of a job.
          stop      Stop a job. See also 'start', 'restart' and 'delete'.
          queue     Add, list and retry the tasks of a queue.
          status    Show the health of the cluster. See also 'hosts'.
          ui        Open the dashboard.

        Example:
          holdfast run web -- /opt/app/server
          holdfast show web

        'holdfast COMMAND --help' explains a command, and 'holdfast help --all' lists
        all commands. The manual is in /usr/share/doc/holdfast/manual.
        """
}
