import HoldfastAPI
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("The container field")
struct ContainerFieldTests {
    private static func specs(_ text: String) throws(InvalidConfigFileError) -> [JobSpec] {
        try JobsFile.parse(text: "version: 1\n" + text, file: "jobs.yaml").jobs.map(\.spec)
    }

    @Test("Every subfield is parsed, and survives the API's form")
    func roundTrip() throws {
        let spec = try Self.specs(
            """
            jobs:
              web:
                port: 8080
                container:
                  image: registry.example:5000/web@sha256:abc
                  command: [./serve, --all]
                  entrypoint: ""
                  user: "33:www"
                  directory: /app
                  volumes: ["/srv/a:/a", "/srv/b:/b:ro,z"]
                  ports: [80, "9000:90/tcp", "127.0.0.1:5353:53/udp"]
                  init: false
            """)[0]
        let container = try #require(spec.container)
        #expect(container.command == ["./serve", "--all"] && !container.hasInit)
        #expect(
            container.volumes[1]
                == .init(source: "/srv/b", destination: "/b", options: ["ro", "z"]))
        #expect(container.ports.map(\.text) == ["80", "9000:90", "127.0.0.1:5353:53/udp"])
        #expect(try JobDocument(spec).spec() == spec)
        #expect(JobDocument(spec).withoutSecrets().withheld == ["container"])
    }

    @Test("A job inherits a container, and its own command runs in it")
    func inheritance() throws {
        let specs = try Self.specs(
            """
            defaults: {container: {volumes: ["/srv:/srv"]}}
            jobs:
              w@: {container: "app:%i"}
              w@1: {shell: work}
              host: {container: none, command: [/bin/true]}
            queues:
              q: {container: app}
            """)
        #expect(specs[0].container?.image == "app:1" && specs[0].container?.volumes.count == 1)
        #expect(specs[0].container?.command == ["/bin/sh", "-c", "work"])
        #expect(specs[1].container == nil && specs[1].command == ["/bin/true"])
        for spec in specs { #expect(try JobDocument(spec).spec() == spec) }
        var changed = specs[0]
        changed.container?.image = "app:2"
        #expect(JobDifference(from: specs[0], to: changed).fields.map(\.name) == ["container"])
    }

    @Test(
        "An invalid container is rejected with its reason",
        arguments: [
            ("container: {}", "requires 'image'"),
            ("container: --privileged", "not an image name"),
            ("container: {image: a, volumes: ['data:/data']}", "named volume"),
            ("container: {image: a, volumes: ['/a:/a:suid']}", "invalid options"),
            ("container: {image: a, volumes: ['/a:/c', '/b:/c']}", "two volumes"),
            ("container: {image: a, ports: ['0:80']}", "is not valid"),
            ("container: {image: a, ports: ['x:1:80']}", "is not valid"),
            ("container: {image: a, ports: [80]}", "set the job's 'port'"),
            ("container: {image: a, ports: [80, 81]}, port: 8080", "same port of the host"),
            ("container: {image: a, ports: ['8080:80']}, port: 8080", "every agent listens"),
            ("container: {image: a, ports: ['1:1']}, health: {tcp: 1}", "use 'http'"),
            ("container: {image: a, user: -x}", "not a valid user"),
            ("container: {image: a, env: {A: b}}", "on the job"),
            ("container: {image: a, command: [b]}, shell: c", "remove one"),
            ("container: a, pid_file: /run/a", "cannot have 'pid_file'"),
            ("container: a, capabilities: []", "cannot have 'capabilities'"),
            ("container: a, protect: [tmp]", "cannot have 'protect'"),
            ("container: a, leftovers: wait", "cannot have 'leftovers: wait'"),
        ])
    func rejection(fields: String, reason: String) {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try Self.specs("jobs: {x: {\(fields)}}")
        }
        #expect(error?.errors.count == 1 && error?.errors[0].message.contains(reason) == true)
    }
}
