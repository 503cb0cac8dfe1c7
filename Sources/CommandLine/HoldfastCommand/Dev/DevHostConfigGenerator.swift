internal import Glibc
internal import HoldfastCore

/// Generates the configuration file for one host of a development cluster.
enum DevHostConfigGenerator {
    static func text(_ name: String, port: UInt16, leaseDuration: Duration, engine: String?)
        -> String
    {
        var lines = [
            "# Written by 'holdfast dev'. Do not change the ports.",
            "name: \(name)", "listen: 127.0.0.1:\(port)", "ports: 127.0.0.\(name.dropFirst())",
        ]
        // Only root can launch jobs as any user.
        if geteuid() == 0 { lines.append("users: any") }
        // A trial must also work in a container.
        lines.append("allow: {without_cgroups: [jobs, locks]}")
        lines.append("lease: {term: \(DurationFormat.format(leaseDuration))}")
        if let engine { lines.append("engine: \(engine)") }
        return lines.joined(separator: "\n") + "\n"
    }
}
