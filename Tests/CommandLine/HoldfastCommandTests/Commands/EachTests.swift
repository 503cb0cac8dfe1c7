import Glibc
import Testing

@testable import HoldfastCommand

@Suite("holdfast each")
struct EachTests {
    @Test(
        "Placeholders are replaced once, by parts of the line",
        arguments: [
            ("a.d/b.tar.gz", "a.d/b.tar|b.tar.gz|a.d|b.tar|7"), ("a.d/b", "a.d/b|b|a.d|b|7"),
            (".rc", ".rc|.rc|.|.rc|7"), ("/{#}.x", "/{#}|{#}.x|/|{#}|7"), ("", "||.||7"),
        ])
    func placeholders(line: String, expected: String) {
        let template = EachTemplate(["{}", "{.}|{/}|{//}|{/.}|{#}"])
        #expect(template.command(for: line, number: 7) == [line, expected])
        #expect(EachTemplate(["a", "{x}"]).command(for: line, number: 7) == ["a", "{x}", line])
    }

    @Test(
        "Only the script of a shell is quoted, and doubled braces are literal",
        arguments: [
            ("bash a.sh -c {/}", "a b"), ("bash a.sh -recursive x{}", "xa b"),
            ("grep bash -c {/}", "a b"),
            ("sh -c : sh {/}", "a b"), ("jq {{}}{{#}}{}", "{}{#}a b"),
            ("bash +e -o pipefail -c :{}", #"holdfast_1='a b'; :"${holdfast_1}""#),
            ("flock f -c :{}", #"holdfast_1='a b'; :"${holdfast_1}""#),
            ("find -exec flock a -c :{}", #"holdfast_1='a b'; :"${holdfast_1}""#),
            ("sh -c #it's\n:{}", "holdfast_1='a b'; #it's\n:\"${holdfast_1}\""),
            ("docker exec c sh -c :{}", #"holdfast_1='a b'; :"${holdfast_1}""#),
        ])
    func scriptPosition(words: String, last: String) {
        let template = EachTemplate(words.split(separator: " ").map(String.init))
        #expect(template.command(for: "a b", number: 1).last == last)
    }

    @Test(
        "A placeholder that a script would execute is rejected",
        arguments: [
            ("eval cat {}", true), ("sh -c 'cat {}'", true), ("echo $(({} + 1))", true),
            ("[[ a && {} -gt 5 ]]", true), ("let n={}+1", true), ("a $(( (1+(2)) + {} ))", true),
            ("(( {} > 1 ))", true), ("a[{}]=1", true), (#"trap "rm {}" EXIT"#, true),
            (#"find . -exec sh -c "echo {}" \;"#, true), ("cat <<E\n{}\nE", true),
            ("cat <<E\nit's\nE\nrm {}", false), (#"printf "[%s]" {} "[{}]""#, false),
            ("echo $((1 + {#})) {}", false), (#"sh -c 'cat "$1"' sh {}"#, false),
        ])
    func executedLine(script: String, isExecuted: Bool) {
        #expect(EachTemplate(["sh", "-c", script]).executesLine == isExecuted)
    }

    @Test("The forms of GNU parallel work, or are reported")
    func parallelForms() throws {
        #expect(EachTemplate(["a", "{%}"]).command(for: "x", number: 7, slot: 2) == ["a", "2"])
        #expect(EachTemplate(["convert", "{1.}.png"]).columnPlaceholder == "{1.}")
        #expect(EachTemplate(["grep", "-E", "a{1}", "{}"]).columnPlaceholder == nil)
        let each = try StrictCommandLineParser.parse(["each", "-j4", "--", "make", "-j8"])
        #expect((each as? EachCommand)?.jobs == 4)
        #expect((each as? EachCommand)?.command == ["make", "-j8"])
    }

    @Test(
        "A shell script receives a line as data, within any quotes",
        arguments: [
            "printf %s {}", #"printf %s "{}""#, "printf %s '{}'", #"printf %s "$(printf %s {})""#,
            #": \' "it's"; printf %s {}"#,
        ])
    func shellScript(script: String) throws {
        let line = #"a  b; echo X '$(echo Y)' "`echo Z`" * \"#
        let command = EachTemplate(["/usr/bin/env", "sh", "-ec", script])
            .command(for: line, number: 1)
        #expect(try TestProcess(command).waitForExit().output == line)
        #expect(EachTemplate(["sh", "-c", "{}"]).command(for: line, number: 1)[2] == line)
    }

    @Test("Output is printed in input order, and later lines wait when the buffer is full")
    func orderAndBounds() {
        var window = EachWindow(retries: 0)
        for number in 1...2 { window.add([], number: number) }
        #expect(!window.hasRoomForLine)
        #expect([window.startNext()?.number, window.startNext()?.number] == [1, 2])
        let block = EachWindow.Chunk.output(.standardOutput, .init(repeating: 0, count: 1 << 20))
        for _ in 0..<100 where window.hasRoomForOutput(of: 2) { window.append(block, to: 2) }
        #expect(window.byteCount < 17 << 20 && !window.hasRoomForLine)
        #expect(window.takeOutput() == nil)
        #expect(window.hasRoomForOutput(of: 1))
        window.append(block, to: 1)
        #expect(!window.hasRoomForOutput(of: 1))
        #expect(window.takeOutput()?.chunks.count == 1)
        _ = window.finish(1, .succeeded)
        #expect(window.takeOutput()?.isLast == true)
        #expect(window.takeOutput()?.chunks.count == 16)
        #expect(window.byteCount == 0)
    }

    @Test("A retry never repeats standard output", arguments: [1, EachWindow.maxFirstLineBytes])
    func retries(size: Int) {
        var window = EachWindow(retries: 1)
        window.add([], number: 1)
        _ = window.startNext()
        window.append(.output(.standardOutput, .init(repeating: 0, count: size)), to: 1)
        let wasPrinted = window.takeOutput() != nil
        let isFinal = window.finish(1, .failed("exited 1", mayRetry: true))
        #expect(wasPrinted == (size > 1) && isFinal == wasPrinted)
        #expect(window.pending == (isFinal ? [] : [1]))
        #expect(window.takeOutput()?.chunks.count == 1)
        window.close()
        #expect(window.failedCount == 1)
    }

    @Test("A job log resumes only the same input, and survives an incomplete row")
    func jobLog() throws {
        let path = "/tmp/holdfast-joblog-\(getpid())"
        defer { for suffix in ["", ".copy", ".other"] { unlink(path + suffix) } }
        let log = try EachJobLog(path, resumes: true)
        let line = Array("a\tb\n".utf8)
        try log.record(line, number: 1, host: "h1", duration: .zero, status: 0)
        try log.record(line, number: 2, host: "h1", duration: .zero, status: 1)
        #expect(throws: CommandFailure.self) { try EachJobLog(path, resumes: true) }
        let script = #"(cat $0; printf '3\th\t0\t0\t0\ta') > $0.copy; echo data > $0.other"#
        #expect(try TestProcess(["/bin/sh", "-c", script, path]).waitForExit().status == 0)
        let copy = try EachJobLog(path + ".copy", resumes: true)
        #expect(
            try (1...3).map { try copy.hasSucceeded(line, number: $0) } == [true, false, false])
        #expect(throws: CommandFailure.self) { try copy.hasSucceeded([], number: 1) }
        #expect(
            !log.isReused && copy.isReused && copy.prefix == log.prefix
                && copy.ownPrefix != log.ownPrefix)
        #expect(throws: CommandFailure.self) { try EachJobLog(path + ".other", resumes: false) }
    }
}
