import HoldfastSpec
import Testing

@Suite("Access under the last good configuration")
struct LastGoodAccessTests {
    private static let api =
        "api: {listen: '127.0.0.1:1', certificate: c, key: k, client_ca: ca, roles: "
    private static let old = """
        name: h1
        access: {others: everything, operators: ops, operator_users: [app], grants: [{user: a, locks: [x]}]}
        \(api){ci: admin}}
        """

    private static func settings(inPlaceOf text: String?, old: String = Self.old) throws
        -> HostConfiguration
    {
        try HostConfiguration.parse(bytes: Array(old.utf8), file: "/f").withAccess(
            ofUnusable: text.map { Array($0.utf8) }, file: "/f")
    }

    @Test(
        "Nothing is granted that the file does not clearly grant",
        arguments: [
            nil, "access: [", "lables: {}", "acess: {operators: ops}\napi: {roles: {ci: admin}}",
            "access: {operators: ops, others: everythin}",
            "access: {operators: ops}\nothers: nothing",
        ])
    func closed(text: String?) throws {
        let settings = try Self.settings(inPlaceOf: text)
        #expect(
            !settings.hasOperators && settings.api?.roles.isEmpty == true)
        #expect(
            settings.access.grants.isEmpty && settings.access.others == .state
                && settings.access.locks == [])
    }

    @Test("Sections without an error apply, but open nothing that was closed")
    func fromTheFile() throws {
        let text = "lables: {}\naccess: {grants: [{user: b, locks: [x]}]}\n\(Self.api){ci: viewer}}"
        let settings = try Self.settings(inPlaceOf: text)
        #expect(settings.access.grants.map(\.account) == ["b"] && settings.api?.roles.count == 1)
        #expect(!settings.hasOperators && !settings.access.isGroupSuspended)
        let closed = try Self.settings(
            inPlaceOf: text, old: "name: h1\naccess: {others: nothing, group: admins}")
        #expect(
            closed.access.others == .nothing && closed.access.http == .nothing
                && closed.access.isGroupSuspended)
    }
}
