package import HoldfastCore

/// A step in starting a job's process.
///
/// It identifies where a launch failed.
package struct LaunchStep: RawRepresentable, Hashable, Sendable {
    /// The number of the step in frames, in records and in launch.c.
    package let rawValue: UInt8

    package static let containment = Self(1)
    package static let pipe = Self(2)
    package static let clone = Self(3)
    package static let session = Self(4)
    package static let signals = Self(5)
    package static let standardStreams = Self(6)
    package static let directory = Self(7)
    package static let limits = Self(8)
    package static let groups = Self(9)
    package static let user = Self(10)
    package static let parentDeath = Self(11)
    package static let descriptors = Self(12)
    package static let execute = Self(13)
    /// The check of the program against the allowed directories.
    ///
    /// This step and the next two enforce `ExecRestrictions` (G17).
    package static let programRule = Self(14)
    package static let shellRule = Self(15)
    package static let directoryRule = Self(16)
    /// The exec of `holdfast-run`, for a launch with a plan (G19).
    package static let runner = Self(17)
    package static let runnerOwner = Self(18)
    /// The checks that only root controls the program and the PATH of a process of root (G25).
    package static let programOwner = Self(19)
    package static let pathOwner = Self(20)
    /// The filter that shows a run's programs to `hf-exec` (G32).
    package static let execFilter = Self(21)

    // Returns the step that sets the `ProcessAttribute` with the given number, which is at most
    // 127.
    package static func attribute(_ number: UInt8) -> Self { Self(Self.attributeBase + number) }

    /// The part of the job's definition that a failure of this step points to, if any.
    package var failureCause: LaunchFailureCause? {
        switch self {
        case .directory, .directoryRule: .directory
        case .execute: .program
        default: nil
        }
    }

    /// The error of a step during which the launch's deadline has passed (`ETIMEDOUT`).
    package static let timeoutErrorNumber: Int32 = 110

    private static let attributeBase: UInt8 = 128

    private init(_ number: UInt8) {
        self.rawValue = number
    }

    package init?(rawValue: UInt8) {
        guard rawValue > Self.attributeBase || Self.descriptions.indices.contains(Int(rawValue) - 1)
        else {
            return nil
        }
        self.rawValue = rawValue
    }
}

extension LaunchStep: CustomStringConvertible {
    private static let descriptions = [
        "create its cgroup", "create its log pipe", "start a process", "start a process session",
        "reset its signals", "connect its standard streams", "change to its directory",
        "set its resource limits", "set its groups", "switch to its user", "attach to the guard",
        "close inherited file descriptors", "execute its command",
        "execute a program outside this host's 'allow.directories'",
        "execute a shell, which this host's 'allow.shell' forbids",
        "change to its directory, which is outside this host's 'allow.directories'",
        "execute holdfast-run, which must be installed in the directory of holdfast-guard",
        "execute holdfast-run, which more users can modify than holdfast-guard",
        "execute as root a program that another user can replace (let only root write to the "
            + "program, its interpreter and their directories)",
        "run as root with a search path in which another user can put programs (remove that directory "
            + "from the variable, or let only root write to it)",
        "keep it from handing work to a daemon (set 'outside_work: allow' to do without that)",
    ]

    package var description: String {
        guard self.rawValue > Self.attributeBase else {
            return Self.descriptions[Int(self.rawValue) - 1]
        }
        let number = self.rawValue - Self.attributeBase
        let attribute = ProcessAttribute.all.first { $0.number == number }
        return attribute.map { "set its '\($0.name)'" } ?? "set attribute \(number) of its process"
    }
}
