import HoldfastCore
import HoldfastDaemon
import HoldfastGuardCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Launching a container")
struct ContainerLaunchTests {
    private func prepare(
        _ fields: String, allow: HostConfiguration.JobRestrictions = .init()
    ) throws -> LaunchSpec {
        var spec = try JobsFile.parse(text: "{version: 1, jobs: {x: {\(fields)}}}", file: "")
            .jobs[0].spec
        spec.environment.append(EnvironmentVariable(name: "PORT", value: "20001"))
        spec.environment.append(EnvironmentVariable(name: "PORT_METRICS", value: "20002"))
        return try LaunchSpecBuilderTests().prepare(spec, allow: allow).get()
    }

    @Test("A host that restricts programs refuses containers")
    func allow() throws {
        var (directories, shell) = (
            HostConfiguration.JobRestrictions(), HostConfiguration.JobRestrictions()
        )
        directories.directories = ["/"]
        shell.shell = false
        for allow in [directories, shell] {
            let error = #expect(throws: LaunchPreparationError.self) {
                try self.prepare("container: app", allow: allow)
            }
            #expect(error?.reason.hasPrefix("containers are not allowed") == true)
        }
    }

    @Test("The command cannot become an option of Podman, and no variable becomes an argument")
    func arguments() throws {
        let launch = try self.prepare(
            "container: {image: app, command: [--privileged]}, env: {TOKEN: secret, HOME: /app}")
        #expect(launch.executable.hasSuffix("/holdfast-run"))
        #expect(launch.arguments.suffix(3) == ["--", "app", "--privileged"])
        #expect(!launch.arguments.contains { $0.contains("secret") || $0.contains("=HOME=") })
    }

    @Test(
        "The job's port leads to the container, which must listen before it is ready",
        arguments: [
            ("80", ["--env=PORT=80", "--publish=127.0.0.1:20001:80", "--await-port=80"]),
            ("'20001:81'", ["--env=PORT=81", "--publish=20001:81", "--await-port=81"]),
            (
                "'9000:90'",
                [
                    "--env=PORT=20001", "--publish=9000:90", "--publish=127.0.0.1:20001:20001",
                    "--await-port=20001",
                ]
            ),
        ])
    func ports(published: String, options: [String]) throws {
        let launch = try self.prepare("port: 8080, container: {image: app, ports: [\(published)]}")
        #expect(Array(launch.arguments.suffix(options.count + 2)) == options + ["--", "app"])
    }

    @Test("An extra port is published too, and does not take the container's port of 'port'")
    func extraPort() throws {
        let launch = try self.prepare(
            "port: 8080, extra_ports: {metrics: 9090}, container: {image: app, ports: [80]}")
        let expected = [
            "--env=PORT=80", "--env=PORT_METRICS=20002", "--publish=127.0.0.1:20001:80",
            "--await-port=80", "--publish=127.0.0.1:20002:20002", "--await-port=20002", "--", "app",
        ]
        #expect(Array(launch.arguments.suffix(expected.count)) == expected)
    }
}
