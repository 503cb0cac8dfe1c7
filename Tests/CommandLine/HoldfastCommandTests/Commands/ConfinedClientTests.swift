import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import HoldfastSpec
import TestSupport
import Testing

/// Whether this machine lets root create namespaces, which a container without privileges does not.
private let canConfine =
    Privileges.canChangeUser
    && Privileges.canRun("unshare --pid --fork true; unshare --user true")

@Suite("Clients in containers and sandboxes", .enabled(if: canConfine, "requires namespaces"))
struct ConfinedClientTests {
    @Test(
        "Root has only its grants once it is confined",
        arguments: [
            "unshare --pid --fork", "unshare --user --map-root-user",
            "setpriv --bounding-set -sys_admin --inh-caps -all", "setpriv --securebits +noroot",
        ])
    func noRole(wrapper: String) throws {
        var access = APIAuthorizationPolicy(agentUserID: 0)
        access.grants = [0: [.init(account: "0", names: [.writeBucket: ["mine"]])]]
        let server = try TestServer(access: access)
        defer { server.stop() }
        try server.run(
            "web", #"{"command":["/bin/sleep","60"],"user":"root","env":{"A":"secret"}}"#)
        func run(_ arguments: String, in wrapper: String) throws -> CommandOutput {
            let line = "\(wrapper) \(CommandOutput.programDirectory)/holdfast \(arguments)"
            let environment = ["PATH=/usr/bin:/bin", "HOLDFAST_SOCKET=\(server.socket)"]
            return try TestProcess(["/bin/sh", "-c", line], environment: environment).waitForExit()
        }
        for command in ["logs web", "get web --show-env", "kv put k v", "stop web"] {
            let refused = try run(command, in: wrapper)
            #expect(refused.status == 77 && !refused.output.contains("secret"), "\(command)")
            #expect(try run(command, in: "").status == 0, "\(command)")
        }
        #expect(try run("invite", in: wrapper).errorOutput.contains("has no role"))
        #expect(try run("kv put k v --bucket mine", in: wrapper).status == 0)
    }
}
