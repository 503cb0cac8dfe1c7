import Foundation
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("What is on the disk of a host", .enabled(if: Privileges.isRoot))
    struct LocalUserTests {
        @Test(
            "No name leads out of its folder, and another user can read and write nothing",
            .timeLimit(.minutes(3)))
        func files() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                for key in [
                    "../trick", "..", "/tmp/../trick", "a/../../../trick", "%2e%2e%2ftrick",
                    "events",
                ] {
                    try cluster.apply(
                        "  '\(key)': {shell: 'echo \"$HOLDFAST_KEY\"', restart: never}\n")
                    try Instant.wait(20, until: "the output of \(key)") {
                        try cluster.shell("holdfast logs '\(key)'").output == key + "\n"
                    }
                }
                let places = try cluster.shell("find . -name '*trick*' -printf '%h\\n' | sort -u")
                #expect(places.output == "./h1/logs\n")
                let open = try cluster.shell(
                    """
                    setpriv --reuid 65534 --regid 65534 --clear-groups bash -c \
                    'for path; do [ -r "$path" -o -w "$path" ] && echo "$path"; done' - \
                    $(find h1/data h1/logs h1/*.sock h1/guard/*.sock)
                    """)
                #expect(open.output == "h1/holdfast.sock\n")
            }
        }
    }
}
