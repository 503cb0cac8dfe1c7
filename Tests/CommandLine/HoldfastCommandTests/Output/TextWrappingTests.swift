import Testing

@testable import HoldfastCommand

@Suite("Text wrapping")
struct TextWrappingTests {
    @Test(
        "Text wraps at word boundaries with a hanging indent",
        arguments: [
            ("error: one two three four five", "error: one two three\n       four five"),
            ("quorum  one two three four\nok", "quorum  one two\n        three four\nok"),
            ("see /a/path/longer/than/the/line now", "see\n/a/path/longer/than/the/line\nnow"),
            ("hint: run 'holdfast undo web'", "hint: run\n      'holdfast undo web'"),
            ("to undo it: holdfast undo web", "to undo it:\nholdfast undo web"),
            (
                "\u{1B}[31mone two three four\u{1B}[0m a b",
                "\u{1B}[31mone two three four\u{1B}[0m a\nb"
            ),
        ])
    func wrapsAtWordBoundaries(text: String, wrapped: String) {
        #expect(TextWrapping.wrap(text, to: 20) == wrapped)
        #expect(TextWrapping.wrap(text, to: nil) == text)
    }

    @Test("An error and its hint wrap in a terminal but never in a pipe")
    func wrapsOnlyInTerminal() throws {
        let piped = try CommandOutput.runCLI(["restore"]).errorOutput
        #expect(
            piped == "error: invalid command line: unknown command 'restore'\n"
                + "hint: to restore a backup, run 'holdfast init NAME --from FILE'\n")
        let line = "stty cols 40; \(CommandOutput.programDirectory)/holdfast restore"
        let shown = try TestProcess(
            ["/usr/bin/script", "-qec", line, "/dev/null"], environment: ["PATH=/usr/bin:/bin"]
        ).waitForExit().output
        #expect(
            shown.split(whereSeparator: \.isNewline) == [
                "error: invalid command line: unknown", "       command 'restore'",
                "hint: to restore a backup, run", "      'holdfast init NAME --from FILE'",
            ])
    }
}
