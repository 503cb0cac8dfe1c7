import HoldfastSpec
import Testing

/// Checks errors in the fields of a job.
///
/// Each row gives the job's body and every line that `holdfast check` prints.
@Suite("Errors in the fields of a job")
struct JobFieldErrorTests {
    static let commandLine = "command: [a]\n"

    @Test(
        "Errors in 'command' and 'shell' are reported",
        arguments: [
            ("user: app", ["f:3:3: the job requires 'command' or 'shell'"]),
            (
                "command: sleep 10",
                [
                    "f:4:14: 'command' must be a list of arguments, not a string; for "
                        + "a shell command, use 'shell' (did you mean 'command: [sleep, "
                        + "10]'?)"
                ]
            ),
            (
                "command: a | b",
                [
                    "f:4:14: 'command' must be a list of arguments, not a string; for "
                        + "a shell command, use 'shell' (did you mean 'shell: a | b'?)"
                ]
            ),
            ("command: []", ["f:4:14: 'command' is empty"]),
            ("command:", ["f:4:13: 'command' must be a list of arguments, not nothing"]),
            ("command: {a: b}", ["f:4:14: 'command' must be a list of arguments, not a mapping"]),
            ("command: [\"\"]", ["f:4:15: the first word of 'command' is empty"]),
            (
                "command: [a, [b]]",
                ["f:4:18: 'command[1]' must be a string, not a list"]
            ),
            (
                "command: [a, ~]",
                [
                    "f:4:18: 'command[1]' must be a string, not nothing; for an empty "
                        + "string, write \"\""
                ]
            ),
            ("command: [a, \"b\\0c\"]", ["f:4:18: 'command[1]' contains a NUL byte"]),
            (
                "command: [./run.sh]",
                [
                    "f:4:15: './run.sh' is a relative path; use an absolute path, or a "
                        + "program name in PATH"
                ]
            ),
            ("shell: \" \"", ["f:4:12: 'shell' is empty"]),
            (
                "shell: a\ncommand: [b]",
                ["f:4:12: a job cannot have both 'command' and 'shell'"]
            ),
            (
                "enviroment: {A: b}\ncommand: [a]",
                ["f:4:5: unknown field 'enviroment' in a job (did you mean 'env'?)"]
            ),
            (
                "grase: 1s\ncommand: [a]",
                ["f:4:5: unknown field 'grase' in a job (did you mean 'grace' under 'stop'?)"]
            ),
            (
                "watchdg: 1s\ncommand: [a]",
                [
                    "f:4:5: unknown field 'watchdg' in a job (did you mean 'watchdog' under 'health'?)"
                ]
            ),
            ("comand: [a]", ["f:4:5: unknown field 'comand' in a job (did you mean 'command'?)"]),
        ])
    func commandErrors(body: String, expected: [String]) {
        #expect(parseErrors(jobsFile(body)) == expected)
    }

    @Test(
        "Unknown fields and invalid field values are reported",
        arguments: [
            ("wibble: 1", ["f:5:5: unknown field 'wibble' in a job"]),
            ("cwd: /", ["f:5:5: unknown field 'cwd' in a job (did you mean 'directory'?)"]),
            ("grace: 1s", ["f:5:5: 'grace' belongs under 'stop'"]),
            ("watchdog: 20s", ["f:5:5: 'watchdog' belongs under 'health'"]),
            ("user: a\nuser: b", ["f:6:5: 'user' is given twice"]),
            ("? [a]\n: b", ["f:5:7: a field name must be a string, not a list"]),
            (
                "<<: base",
                ["f:5:9: '<<' takes a mapping or a list of mappings, such as '<<: *base'"]
            ),
            ("user: [a]", ["f:5:11: 'user' must be a string, not a list"]),
            ("user: a:b", ["f:5:11: 'user' is 'a:b', which is not a valid user or group name"]),
            ("user: \"-x\"", ["f:5:11: 'user' is '-x', which is not a valid user or group name"]),
            (
                "group: 4294967295",
                ["f:5:12: 'group' is '4294967295', which is too large for an ID"]
            ),
            (
                "directory: opt/a",
                ["f:5:16: 'directory' is 'opt/a', which is not an absolute path"]
            ),
            ("env: [A=b]", ["f:5:10: 'env' must be a mapping such as {NAME: value}, not a list"]),
            (
                "env: {\"A=B\": c}",
                [
                    "f:5:11: invalid variable name 'A=B': use 1 to 255 bytes, without "
                        + "'=' or control characters"
                ]
            ),
            ("env: {A: 1, A: 2}", ["f:5:17: 'A' is given twice"]),
            (
                "env: {A: }",
                ["f:5:14: 'A' must be a string, not nothing; for an empty string, write \"\""]
            ),
            (
                "env: {HOLDFAST_TOKEN: 1}",
                ["f:5:11: 'HOLDFAST_TOKEN' is set by Holdfast and cannot be overridden"]
            ),
            (
                "hosts: {zone: eu}",
                ["f:5:13: unknown field 'zone' in hosts"]
            ),
            (
                "hosts: {requires: {a: b}}",
                ["f:5:13: unknown field 'requires' in hosts (did you mean 'require'?)"]
            ),
            (
                "hosts: {require: {host: H1}}",
                [
                    "f:5:29: invalid host name 'H1': a host name can contain only a-z, "
                        + "0-9, '-' and '.', and must begin and end with a letter or digit"
                ]
            ),
            (
                "hosts: {prefer: {\"a b\": c}}",
                [
                    "f:5:22: invalid label name 'a b': use 1 to 63 letters, digits, "
                        + "'-', '_', '.' or '/'"
                ]
            ),
            (
                "start: ondemand",
                [
                    "f:5:12: 'start' is 'ondemand', which is not one of automatic, on-demand "
                        + "(did you mean 'on-demand'?)"
                ]
            ),
        ])
    func fieldErrors(body: String, expected: [String]) {
        #expect(parseErrors(jobsFile(Self.commandLine + body)) == expected)
    }

    @Test(
        "Invalid durations, sizes, signals and choices are reported",
        arguments: [
            (
                "restart: alway",
                [
                    "f:5:14: 'restart' is 'alway', which is not one of always, on-failure, never, "
                        + "on-host-loss (did you mean 'always'?)"
                ]
            ),
            (
                "restart: {delay: 10}",
                [
                    "f:5:22: 'delay' is '10', which is a number without a unit (d, h, m, s, ms) "
                        + "(did you mean '10s'?)"
                ]
            ),
            (
                "restart: {delay: 366d}",
                ["f:5:22: 'delay' is '366d', which is not between 0s and 365d"]
            ),
            (
                "restart: {delay: 1m, max_delay: 10s}",
                ["f:5:37: 'max_delay' is 10s, which is less than 'delay', 1m"]
            ),
            (
                "restart: {limit: 10}",
                [
                    "f:5:22: 'limit' is '10', which is not 'never' or a count (1 to "
                        + "100) and a period, such as '10 in 15m'"
                ]
            ),
            (
                "restart: {limit: 101 in 1m}",
                [
                    "f:5:22: 'limit' is '101 in 1m', which is not 'never' or a count "
                        + "(1 to 100) and a period, such as '10 in 15m'"
                ]
            ),
            (
                "stop: {signal: TREM}",
                [
                    "f:5:20: 'signal' is 'TREM', which is not a signal such as TERM, SIGTERM or "
                        + "15 (did you mean 'TERM'?)"
                ]
            ),
            (
                "stop: {signal: sigint}",
                [
                    "f:5:20: 'signal' is 'sigint', which is not a signal such as TERM, SIGTERM "
                        + "or 15 (did you mean 'INT'?)"
                ]
            ),
            (
                "stop: {signal: 0}",
                ["f:5:20: 'signal' is '0', which is not a signal such as TERM, SIGTERM or 15"]
            ),
            (
                "stop: {signal: 33}",
                ["f:5:20: 'signal' is '33', which is not a signal such as TERM, SIGTERM or 15"]
            ),
            ("stop: 10s", ["f:5:11: stop must be a mapping, not a single value"]),
            (
                "on_quorum_loss: pause",
                ["f:5:21: 'on_quorum_loss' is 'pause', which is not one of freeze, stop, kill"]
            ),
            (
                "leftovers: keep",
                ["f:5:16: 'leftovers' is 'keep', which is not one of stop, wait"]
            ),
            (
                "freeze_limit: 0s",
                ["f:5:19: 'freeze_limit' is '0s', which is not between 1ms and 365d"]
            ),
            ("logs: {to: disk}", ["f:5:16: 'to' is 'disk', which is not one of file, journal"]),
            (
                "logs: {size: 10MB}",
                [
                    "f:5:18: 'size' is '10MB', which is not a size such as 512K, 10M or 1G "
                        + "(did you mean '10M'?)"
                ]
            ),
            (
                "logs: {size: 1}",
                ["f:5:18: 'size' is '1', which is not between 4K and 1024G"]
            ),
            (
                "logs: {size: 99999999999G}",
                ["f:5:18: 'size' is '99999999999G', which is not a size such as 512K, 10M or 1G"]
            ),
            (
                "logs: {count: 0}",
                ["f:5:19: 'count' is '0', which is not a whole number from 1 to 100"]
            ),
            (
                "logs: {count: five}",
                ["f:5:19: 'count' is 'five', which is not a whole number from 1 to 100"]
            ),
        ])
    func valueErrors(body: String, expected: [String]) {
        #expect(parseErrors(jobsFile(Self.commandLine + body)) == expected)
    }

    @Test("All errors in a file are reported together, in source order")
    func reportsAllErrors() {
        let text = """
            version: 1
            defaults: {stop: {grace: 10}}
            jobs:
              a: {comand: [x]}
              b: {command: [x], logs: {size: big}, user: ""}
              a: {command: [y]}
              c: {}
            """
        #expect(
            parseErrors(text) == [
                "f:2:26: 'grace' is '10', which is a number without a unit (d, h, m, s, ms) "
                    + "(did you mean '10s'?)",
                "f:4:7: unknown field 'comand' in a job (did you mean 'command'?)",
                "f:5:34: 'size' is 'big', which is not a size such as 512K, 10M or 1G",
                "f:5:46: 'user' is '', which is not a valid user or group name",
                "f:6:3: 'a' is given twice",
            ])
    }

    @Test("A value quoted in an error is escaped and truncated")
    func quoting() {
        let long = String(repeating: "x", count: 500)
        let expected = "f:5:11: 'user' is 'a\\n\\u{1b}b', which is not a valid user or group name"
        #expect(parseErrors(jobsFile(Self.commandLine + "user: \"a\\n\\eb\"")) == [expected])
        let line = parseErrors(jobsFile(Self.commandLine + "start: \(long)"))[0]
        #expect(line.count < 160)
    }
}
