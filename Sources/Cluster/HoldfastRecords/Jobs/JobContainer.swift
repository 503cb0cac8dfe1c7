package import HoldfastCore

/// The container in which a job's command runs.
///
/// The job's hooks and probes run on the host.
package struct JobContainer: Hashable, Sendable {
    /// A file or directory of the host that is mounted in the container.
    package struct Volume: Hashable, Sendable {
        /// The absolute path on the host.
        @ByteEqual package var source: String
        /// The absolute path in the container.
        @ByteEqual package var destination: String
        /// Podman's mount options, such as `ro`.
        @ByteEqual package var options: [String]

        package init(source: String, destination: String, options: [String] = []) {
            self.source = source
            self.destination = destination
            self.options = options
        }

        /// The volume as `SOURCE:DESTINATION[:OPTIONS]`.
        package var text: String {
            "\(self.source):\(self.destination)"
                + (self.options.isEmpty ? "" : ":" + self.options.joined(separator: ","))
        }
    }

    /// A port of the container that is published on the host that runs it.
    package struct Port: Hashable, Sendable {
        /// The host's IPv4 address, or `nil` for all addresses.
        @ByteEqual package var address: String?
        /// The port on the host, or `nil` for the one to which the job's `port` is forwarded.
        package var host: UInt16?
        package var container: UInt16
        package var isUDP: Bool

        package init(address: String? = nil, host: UInt16?, container: UInt16, isUDP: Bool = false)
        {
            self.address = address
            self.host = host
            self.container = container
            self.isUDP = isUDP
        }

        /// The port as `[[ADDRESS:]HOST:]CONTAINER[/udp]`.
        package var text: String {
            [self.address, self.host.map { "\($0)" }, "\(self.container)"].compactMap(\.self)
                .joined(separator: ":") + (self.isUDP ? "/udp" : "")
        }
    }

    /// The value of `JobSpec.command` in a job that has a container.
    package static let hostCommand = ["podman"]
    /// The maximum number of volumes, and of ports.
    package static let listLimit = 64

    @ByteEqual package var image: String
    /// The arguments for the image's entry point, or an empty list for the image's default.
    @ByteEqual package var command: [String] = []
    /// The program that replaces the image's entry point, or an empty string to remove it.
    @ByteEqual package var entrypoint: String?
    /// The user in the container as `USER[:GROUP]`, or `nil` for the image's default.
    @ByteEqual package var user: String?
    /// The working directory in the container, or `nil` for the image's default.
    @ByteEqual package var directory: String?
    package var volumes: [Volume] = []
    /// The volumes of the image whose contents may be deleted at the end of each run.
    @ByteEqual package var disposable: [String] = []
    /// The published ports.
    ///
    /// A container without any uses the host's network.
    package var ports: [Port] = []
    /// Whether process 1 of the container is an init process that forwards signals.
    package var hasInit = true

    package init(image: String) { self.image = image }
}

extension ByteCodec<JobContainer> {
    static let container = Self.fields(
        [
            .init(1, \.image, .text(), default: ""),
            .init(2, \.command, .command, default: []),
            .init(3, \.entrypoint, .text()),
            .init(4, \.user, .text()),
            .init(5, \.directory, .text()),
            .init(6, \.volumes, .list(of: .volume, limit: JobContainer.listLimit), default: []),
            .init(7, \.ports, .list(of: .published, limit: JobContainer.listLimit), default: []),
            .init(8, \.hasInit, .bool, default: true),
            .init(9, \.disposable, .list(of: .text(), limit: JobContainer.listLimit), default: []),
        ], of: JobContainer(image: ""))
}

extension ByteCodec<JobContainer.Volume> {
    fileprivate static let volume = Self.fields(
        [
            .init(1, \.source, .text(), default: ""),
            .init(2, \.destination, .text(), default: ""),
            .init(3, \.options, .list(of: .text(limit: 16), limit: 8), default: []),
        ], of: JobContainer.Volume(source: "", destination: ""))
}

extension ByteCodec<JobContainer.Port> {
    fileprivate static let published = Self.fields(
        [
            .init(1, \.address, .text()),
            .init(2, \.host, .integer(in: 1...UInt16.max)),
            .init(3, \.container, .integer(in: 1...UInt16.max), default: 80),
            .init(4, \.isUDP, .bool, default: false),
        ], of: JobContainer.Port(host: nil, container: 80))
}
