import Foundation
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("File access on a host", .enabled(if: Privileges.canChangeUser))
    struct FileAccessTests {
        @Test(
            "Keys cannot escape the log directory, and other users can access only the API socket",
            .timeLimit(.minutes(3)))
        func pathTraversalAndPermissions() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                for key in [
                    "../trick", "..", "/tmp/../trick", "a/../../../trick", "%2e%2e%2ftrick",
                    "events",
                ] {
                    try cluster.apply(
                        "  '\(key)': {shell: 'echo \"$HOLDFAST_KEY\"', restart: never}\n")
                    try MonotonicClock.wait(20, until: "the output of \(key)") {
                        try cluster.shell("holdfast logs '\(key)'").output == key + "\n"
                    }
                }
                let directories = try cluster.shell(
                    "find . -name '*trick*' -printf '%h\\n' | sort -u")
                #expect(directories.output == "./h1/logs\n")
                let accessible = try cluster.shell(
                    """
                    setpriv --reuid 65534 --regid 65534 --clear-groups bash -c \
                    'for path; do [ -r "$path" -o -w "$path" ] && echo "$path"; done' - \
                    $(find h1/data h1/logs h1/*.sock h1/guard/*.sock)
                    """)
                #expect(accessible.output == "h1/holdfast.sock\n")
            }
        }
    }
}
