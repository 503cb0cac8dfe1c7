import HoldfastRecords
import Testing

@testable import HoldfastImport

@Suite("Import of supervisord configurations")
struct SupervisordImportTests {
    @Test("Programs inherit the directory of a supervisord that becomes a daemon")
    func directory() throws {
        for (option, suffix) in [("", "/app"), ("nodaemon=true", nil)] {
            let fixture = try ImportFixture(
                .supervisord,
                ["main": "[supervisord]\ndirectory=%(here)s/app\n\(option)\n[include]\nfiles=d/*"],
                others: ["d/a": "[program:a]\ncommand=a"])
            #expect(try fixture.job("a").directory == suffix.map { fixture.directory + $0 })
        }
    }

    @Test("Included programs get their groups, instances and global settings")
    func programs() throws {
        let main = """
            [supervisord]
            environment=A="1,2",B=global
            [include]
            files = conf.d/*.conf
            [group:shop]
            programs=worker
            """
        let included = """
            [program:worker]
            command=./run --id %(process_num)02d ; a comment
                "%(program_name)s of %(group_name)s" 100%%
            directory=%(here)s
            environment=B='own'
            numprocs=2
            numprocs_start=1
            exitcodes=0,2
            startsecs=10
            stopsignal=int
            stopwaitsecs: 600
            priority=5
            [program:manual]
            command=a
            user=shop:web
            autostart=false
            autorestart=false
            """
        try ImportFixture(.supervisord, ["main.conf": main], others: ["conf.d/a.conf": included])
            .expectJobs(
                """
                shop/worker@:
                  command: [$DIR/conf.d/run, --id, "%i", worker of shop, 100%%]
                  directory: $DIR/conf.d
                  user: root
                  env: {A: "1,2", B: own}
                  restart: on-failure
                  success_codes: [0, 2]
                  ready: {after: 10s}
                  stop: {signal: INT, grace: 10m}
                shop/worker@01:
                shop/worker@02:
                manual: {command: [a], user: shop, group: web, env: {A: "1,2", B: global},
                  start: on-demand, restart: never}
                """)
    }

    @Test("A process number in two formats gives separate jobs")
    func numberFormats() throws {
        let fixture = try ImportFixture(
            .supervisord,
            ["-": "[program:a]\ncommand=a %(process_num)d 80%(process_num)02d\nnumprocs=2"])
        #expect(fixture.jobs.map(\.spec.command) == [["a", "0", "8000"], ["a", "1", "8001"]])
    }

    @Test("Inherited variables are expanded when the job runs, with a warning")
    func inheritedVariables() throws {
        let program = #"""
            [program:a]
            command=sh -c 'printf "<%%s>" "$P" "$@"' - %(ENV_X)s "%(ENV_X)s" a\ b ''
            environment=P="/opt:%(ENV_PATH)s"
            """#
        let fixture = try ImportFixture(.supervisord, ["-": program])
        #expect(
            try fixture.output(of: "a", variables: ["X": "1 *"])
                == "</opt:/usr/bin:/bin><1><*><1 *><a b><>")
        #expect(fixture.result.warningCount == 1)
    }

    @Test(
        "A section whose meaning is lost gets a warning",
        arguments: [
            "[eventlistener:a]\ncommand=a", "[include]\nfiles=missing/*.conf", "[program:a]",
            "[program:a]\ncommand=date +%F", "[program:a]\ncommand=a\nuser=%(program)s",
        ])
    func warnings(section: String) throws {
        let fixture = try ImportFixture(
            .supervisord, ["a.conf": section + "\n[program:b]\ncommand=b"])
        #expect(fixture.keys == ["b"])
        #expect(fixture.result.warningCount == 1, "\(fixture.text)")
    }
}
