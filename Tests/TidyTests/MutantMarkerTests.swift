import Testing

/// Checks the source markers from which `Tests/ReleaseGate/Checks/run-mutants` builds mutants of the protocol rules.
@Suite("Mutant markers")
struct MutantMarkerTests {
    /// Returns the mutant names in the sources, each with the location of one of its markers.
    private static func markers() throws -> [String: String] {
        var locations: [String: String] = [:]
        for file in try ["Sources", "Tests/Support"].flatMap(SourceFile.all(in:)) {
            for (number, line) in file.lines(with: "// mutant ") {
                let name = line.prefixMatch(of: /^ *\/\/ mutant (\w+):/)
                if let name { locations[String(name.1)] = "\(file.path):\(number)" }
            }
        }
        return locations
    }

    @Test("Every marker names a mutant, and every mutant has a rule, a marker and a test")
    func markersMatchMutants() throws {
        let markers = try Self.markers()
        let mutants = try SourceFile.text(of: "Tests/ReleaseGate/Mutants/Mutant.swift")
            .matches(of: /\n    case (\w+)/).map { String($0.1) }
        #expect(mutants.count > 100)
        for (name, location) in markers where !mutants.contains(name) {
            Issue.record("\(location): Tests/ReleaseGate/Mutants/Mutant.swift has no \(name)")
        }
        let rules = try DeveloperDocumentationTests.rules()
            .matches(of: /## (\w+):/).map { String($0.1) }
        let testSources = try SourceFile.names(in: "Tests/ReleaseGate/Mutants").filter {
            $0.contains("+")
        }
        .map { try SourceFile.text(of: "Tests/ReleaseGate/Mutants/\($0)") }.joined()
        let tested = Set(testSources.matches(of: /\.(\w+),/).map { String($0.1) })
        for mutant in mutants {
            #expect(markers[mutant] != nil, "no marker in the sources names \(mutant)")
            #expect(tested.contains(mutant), "\(mutant) has no test in Tests/ReleaseGate/Mutants")
            let rule = try #require(mutant.prefixMatch(of: /[a-z]\d+/)?.0.uppercased())
            #expect(rules.contains(rule), "\(mutant) does not start with a rule")
        }
    }

    @Test("Production code has no switch that disables a rule")
    func noMutantSwitches() throws {
        for file in try SourceFile.all(in: "Sources") {
            for (number, _) in ["omissions", "omits(", "Mutant", "MUTANTS"].flatMap(file.code) {
                Issue.record("\(file.path):\(number): production code must not disable a rule")
            }
        }
    }
}
