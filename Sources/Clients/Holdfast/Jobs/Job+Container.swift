internal import HoldfastJSON

extension Job {
    /// The container in which a job's command runs.
    public struct Container: Hashable, Sendable {
        /// The image, such as `docker.io/library/nginx:1.27`.
        public var image: String
        /// The mounts, each as `HOST_PATH:CONTAINER_PATH`, optionally followed by `:ro`.
        public var volumes: [String]
        /// The published ports, each as `[ADDRESS:]HOST:CONTAINER`, optionally followed by `/udp`.
        ///
        /// A container without any uses the host's network.
        public var ports: [String]
        /// The program that replaces the image's entry point, or an empty string to remove it.
        public var entrypoint: String?
        /// The user in the container as `USER[:GROUP]`, or `nil` for the image's default.
        public var user: String?
        /// The working directory in the container, or `nil` for the image's default.
        public var directory: String?
        /// Whether process 1 of the container is an init process that forwards signals.
        public var hasInit = true

        /// Creates a container from an image, with optional mounts and published ports.
        public init(image: String, volumes: [String] = [], ports: [String] = []) {
            self.image = image
            self.volumes = volumes
            self.ports = ports
        }

        func json(command: [String]) -> JSON {
            .object(omittingNil: [
                "image": .string(self.image), "command": .strings(command),
                "volumes": .strings(self.volumes), "ports": .strings(self.ports),
                "entrypoint": self.entrypoint.map { .string($0) },
                "user": self.user.map { .string($0) },
                "directory": self.directory.map { .string($0) }, "init": .bool(self.hasInit),
            ])
        }
    }
}
