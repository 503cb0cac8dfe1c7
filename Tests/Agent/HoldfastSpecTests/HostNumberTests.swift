import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("The 'number' field of a job")
struct HostNumberTests {
    private static func workers(
        isAgreed: Bool = false, _ response: HostSequenceNumberSetting.RenumberAction = .restart
    ) throws -> HostSequenceNumberSetting {
        HostSequenceNumberSetting(
            of: try IDSequenceName("workers"), isAgreed: isAgreed, onRenumber: response)
    }

    @Test("'number' names a sequence and an optional action on renumbering")
    func validValues() throws {
        let rows: [(String, HostSequenceNumberSetting)] = [
            ("{of: workers, agreed: false}", try Self.workers()),
            ("{of: workers, renumbered: restart}", try Self.workers()),
            ("{of: workers, agreed: true}", try Self.workers(isAgreed: true)),
            ("{of: workers, renumbered: SIGHUP}", try Self.workers(.signal(1))),
            (
                "{of: workers, renumbered: [/bin/a, b]}",
                try Self.workers(.run([ByteEqualString("/bin/a"), ByteEqualString("b")]))
            ),
        ]
        for (text, number) in rows {
            #expect(try parseJob("command: [a]\nnumber: \(text)").number == number, "\(text)")
        }
        let job = try parseJob("command: [a]\nnumber: {of: workers}")
        #expect(JobsFile.serialize([(try Key("k"), job)]).contains("\n    number: workers\n"))
    }

    @Test(
        "Without a kind, 'number' is agreed, unless its sequence is free",
        arguments: ["workers", "{of: workers}"])
    func defaultKind(text: String) throws {
        for (free, isAgreed) in [("other", true), ("workers", false)] {
            var job = try parseJob("command: [a]\nnumber: \(text)")
            job.settleSequenceKind { $0.text == free }
            #expect(try job.number == Self.workers(isAgreed: isAgreed))
            #expect(JobsFile.serialize([(try Key("k"), job)]).contains("agreed: \(isAgreed)"))
        }
    }

    @Test("Jobs that share a sequence get one note, even if they are in different files")
    func sharedSequence() throws {
        let files = zip(["a", "b", "c", "d"], ["n", "m", "n", "n"]).map { key, sequence in
            let text = "{version: 1, jobs: {\(key): {command: [/bin/true], number: \(sequence)}}}"
            return (name: key, bytes: Array(text.utf8))
        }
        let notes = try JobsFile.merging(files).advice.map(\.description)
        try #require(notes.count == 1)
        #expect(notes[0].contains("'a' and 'c' get the same number from 'n'"))
        #expect(notes[0].contains("'holdfast lock ids/n -n 512 --number --'"))
    }

    @Test(
        "An invalid 'number' is rejected with its position",
        arguments: [
            (
                "number: a b",
                "f:5:13: 'number' is 'a b': a sequence name can contain only ASCII "
                    + "letters, digits, '-', '_', '.' and '/', and must begin with a letter "
                    + "or digit"
            ),
            (
                "number: {renumbered: HUP}",
                "f:5:13: 'number' requires 'of', the name of the sequence"
            ),
            (
                "number: {of: a, renumbered: HUB}",
                "f:5:33: 'renumbered' is 'HUB', which is not a signal such as TERM, SIGTERM or 15 "
                    + "(did you mean 'HUP'?)"
            ),
            ("number: {of: a, renumbered: []}", "f:5:33: 'renumbered' is empty"),
            (
                "number: {of: a, agreed: true, renumbered: HUP}",
                "f:5:47: an agreed number never changes; remove 'renumbered'"
            ),
            (
                "env: {HOLDFAST_NUMBER: a}",
                "f:5:11: 'HOLDFAST_NUMBER' is set by Holdfast and cannot be overridden"
            ),
        ])
    func invalidValues(field: String, problem: String) {
        #expect(HoldfastSpecTests.parseErrors(jobsFile("command: [a]\n" + field)) == [problem])
    }
}
