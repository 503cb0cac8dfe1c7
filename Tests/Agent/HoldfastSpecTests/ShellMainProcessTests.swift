import HoldfastShell
import HoldfastSpec
import Testing

@Suite("The main process of a shell script")
struct ShellMainProcessTests {
    @Test(
        "The last program replaces the shell, at the place that § marks",
        arguments: [
            "§./server --port $PORT", "cd /srv && §./server 2>&1 >>log # a; b",
            "A='a; b' B=$(c d) §e",
            "a ||\n §b;\n", "if a; then b; fi\n§c", #"§"$HOME/a" ${B:-c;d} `e; f`"#, "a | b; §c",
            "a & §b", "§a <<END\nb; c\nEND\n", "2>log §a", "(a; b) && §é",
            "PATH+=:/opt §a", "if a; then exec b; fi; §c",
        ])
    func replaced(marked: String) {
        let result = ShellMainProcess(["/bin/sh", "-c", marked.replacing("§", with: ""), "x"])
        #expect(result.command == ["/bin/sh", "-c", marked.replacing("§", with: "exec "), "x"])
    }

    @Test(
        "A script that would behave differently is left as it is",
        arguments: [
            "a | b", "a |\n b", "a &", "a && b &", "a &> log", "a; > file", "a; (b)", "a; b=1",
            "! a",
            "a; exit 3", "while a; do b; done", "{ a; b; }", "trap c EXIT; a", ". ./lib; a", "$A b",
            "f() { a; }; f", "f () { a; }; f", "eval \"$A\"; b", "nohup setsid a", "exec a", "",
            "a \"${B:-\"}; c\"}\"", "a $'\\'; b'", "a $(case b in c) d;; esac)", "a; ''",
            "a; b=$(c)", "[[ -d /a && /a == /b ]]", "a & disown", "a[0]=/b", "a; (( b++ ))",
            "if a; then exec b; else exec c; fi",
        ])
    func unchanged(script: String) {
        #expect(ShellMainProcess(["sh", "-c", script]).command[2] == script)
    }

    @Test(
        "A signal that may miss the program gets a warning that asks for exec",
        arguments: [
            ("shell: a | tee log, reload: HUP", true), ("shell: a; b, stop: {signal: INT}", true),
            ("shell: . ./env; a, reload: kill -USR1 $MAINPID", true), ("shell: a | b", false),
            ("shell: mkdir a && b, reload: HUP", false), ("shell: a; exec b, reload: HUP", false),
            ("shell: a | b, stop: {signal: INT, processes: all}", false),
            ("shell: trap b HUP; a & wait, reload: HUP", false),
        ])
    func warnings(fields: String, isAmbiguous: Bool) throws {
        let file = try JobsFile.parse(text: "{version: 1, jobs: {a: {\(fields)}}}", file: "f")
        #expect(
            (file.hazards().diagnostics + file.advice).contains { $0.message.contains("'exec'") }
                == isAmbiguous)
    }
}
