import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("'hosts.with' (C17)")
struct ChainHostTests {
    private static func file(_ fields: String) -> String {
        """
        version: 1
        jobs:
          a: {shell: id, schedule: '@daily'}
          b: {shell: id, schedule: '@daily'}
          web: {shell: id}
          c: {shell: id, \(fields)}
        """
    }

    @Test(
        "Several scheduled dependencies need a choice",
        arguments: [
            ("[a, b]", 1), ("[a, web]", 0), ("[a, b], hosts: {with: b}", 0),
            ("[a, b], hosts: {with: none}", 0), ("[a, b], hosts: {require: {host: h1}}", 0),
        ])
    func ambiguity(fields: String, problems: Int) throws {
        let text = Self.file("schedule: '@daily', depends_on: " + fields)
        let file = try JobsFile.parse(text: text, file: "f")
        let graph = DependencyGraph(file.jobs.map { ($0.key, $0.spec) })
        #expect(graph.ambiguousChains.count == problems)
    }

    @Test(
        "It names a scheduled dependency of a scheduled job",
        arguments: [
            ("depends_on: a, hosts: {with: a}", "only a scheduled job"),
            ("schedule: '@daily', depends_on: a, hosts: {with: b}", "add that job to 'depends_on'"),
            ("schedule: '@daily', depends_on: web, hosts: {with: web}", "has no schedule"),
        ])
    func refusals(fields: String, message: String) {
        let errors = parseErrors(Self.file(fields))
        #expect(errors.count == 1 && errors.joined().contains(message), "\(errors)")
    }
}
