import HoldfastCalendar
import HoldfastCore
import Testing

@Suite("Time zones")
struct TimeZoneTests {
    static let berlin = "Europe/Berlin"

    @Test(
        "The slim and fat TZif formats give the same rules",
        arguments: ["Europe/Berlin", "Australia/Lord_Howe"])
    func slimMatchesFat(name: String) throws {
        let short = try Fixture.zone(name)
        let long = try TimeZoneFileParser.parse(
            try Fixture.bytes("fat/\(name)"), name: try TimeZoneName(name))
        #expect(short.fingerprint == long.fingerprint)
        var second: Int64 = 1_700_000_000
        while second < 4_102_444_800 {
            #expect(short.period(at: second) == long.period(at: second))
            second = short.period(at: second).end
        }
    }

    @Test("A version 1 file has no transitions after the last one that it lists")
    func versionOne() throws {
        var bytes = try Fixture.bytes("fat/Europe/Berlin")
        let second = try #require(
            bytes.indices.dropFirst(4).first { bytes[$0...].starts(with: Array("TZif".utf8)) })
        bytes = Array(bytes[..<second])
        bytes[4] = 0
        let rules = try TimeZoneFileParser.parse(bytes, name: try TimeZoneName(Self.berlin))
        let long = try Fixture.zone(Self.berlin)
        let instant: Int64 = 1_800_000_000
        #expect(rules.period(at: instant) == long.period(at: instant))
        let last = rules.period(at: 4_000_000_000)
        #expect(last.end == .max && last.offsetSeconds == 3_600)
        #expect(rules.fingerprint != long.fingerprint)
    }

    /// Parses every prefix of a file, and copies with one byte changed.
    ///
    /// The parser must finish, and any rules that it returns must be usable at every instant.
    @Test("A corrupt file never crashes the parser")
    func corruptFiles() throws {
        let name = try TimeZoneName(Self.berlin)
        for file in ["zones/Europe/Berlin", "zones/Asia/Gaza", "fat/Europe/Berlin"] {
            let bytes = try Fixture.bytes(file)
            for length in 0..<bytes.count {
                #expect(throws: WireFormatError.self) {
                    try TimeZoneFileParser.parse(Array(bytes[..<length]), name: name)
                }
            }
            var randomness = SeededRandom(seed: 7)
            // Corrupt every byte of the headers, and a sample of the remaining bytes.
            for index in bytes.indices where index < 200 || index.isMultiple(of: 13) {
                var damaged = bytes
                damaged[index] = UInt8(truncatingIfNeeded: randomness.next())
                guard let rules = try? TimeZoneFileParser.parse(damaged, name: name) else {
                    continue
                }
                for instant: Int64 in [.min, -1, 0, 1_800_000_000, 7_000_000_000, .max] {
                    let period = rules.period(at: instant)
                    #expect(period.start < period.end)
                }
            }
        }
        #expect(throws: WireFormatError.tooLarge) {
            try TimeZoneFileParser.parse(
                [UInt8](repeating: 0, count: TimeZoneFileParser.byteLimit + 1), name: name)
        }
        #expect(throws: WireFormatError.truncated) { try TimeZoneFileParser.parse([], name: name) }
    }

    @Test(
        "A POSIX TZ rule produces the expected transitions",
        arguments: [
            ("CET-1CEST,M3.5.0,M10.5.0/3", 3_600, [1_774_746_000, 1_792_890_000]),
            ("EST5EDT,M3.2.0,M11.1.0", -18_000, [1_772_953_200, 1_793_512_800]),
            // Ireland's standard time is its summer time.
            ("IST-1GMT0,M10.5.0,M3.5.0/1", 3_600, [1_774_746_000, 1_792_890_000]),
            // Transition times that are negative or exceed 24 hours.
            ("<-02>2<-01>,M3.5.0/-1,M10.5.0/0", -7_200, [1_774_746_000, 1_792_890_000]),
            ("EET-2EEST,M3.4.4/50,M10.4.4/50", 7_200, [1_774_656_000, 1_792_796_400]),
            // Julian days, without and with the leap day. 2026 is not a leap year.
            ("AAA0BBB,J60/0,J365/0", 0, [1_772_323_200, 1_798_671_600]),
            ("AAA0BBB,59/0,364/0", 0, [1_772_323_200, 1_798_671_600]),
        ] as [(String, Int, [Int64])])
    func posixRules(text: String, offset: Int, changes: [Int64]) throws {
        let zone = TimeZoneRules(
            name: try TimeZoneName("Test/Zone"), firstOffsetSeconds: offset, transitions: [],
            rule: try POSIXTimeZoneRule(text.utf8))
        let first = zone.period(at: 1_770_000_000)
        #expect(first.end == changes[0])
        #expect(zone.period(at: first.end).end == changes[1])
    }

    @Test("A rule with permanent daylight saving time has no transitions")
    func permanentDST() throws {
        let zone = TimeZoneRules(
            name: try TimeZoneName("Test/Zone"), firstOffsetSeconds: -14_400, transitions: [],
            rule: try POSIXTimeZoneRule("XXX3EDT4,0/0,J365/23".utf8))
        let period = zone.period(at: 1_770_000_000)
        #expect(period.offsetSeconds == -14_400 && period.end == .max)
    }

    @Test(
        "An invalid POSIX TZ rule is rejected",
        arguments: [
            "", "C", "CET", "CET-", "CET-25", "CET-1CEST,", "CET-1CEST", "CET-1CEST,M3.5.0",
            "CET-1CEST,M13.5.0,M10.5.0", "CET-1CEST,M3.6.0,M10.5.0", "CET-1CEST,M3.5.7,M10.5.0",
            "CET-1CEST,M3.5.0/168,M10.5.0", "CET-1CEST,J0,J1", "CET-1CEST,366,1", "<+01-1",
            "CET-1CEST,M3.5.0,M10.5.0,", "CET-1CEST,M3.5.0,M10.5.0/3 ", "CET-9999999999999999999",
            "CET-1:60", "CET-1:00:99",
        ])
    func invalidRules(text: String) {
        #expect(throws: WireFormatError.unknown) { try POSIXTimeZoneRule(text.utf8) }
    }

    @Test(
        "A time zone name cannot refer to another file",
        arguments: [
            "", "/", "/etc/passwd", "..", "../../etc/shadow", "Europe/../../x", "Europe/.hidden",
            "Europe//Berlin", "Europe/Berlin/", "Europe/Ber lin", "Europe/Berlin\0", "Zürich",
            "a/b/c/d", "./UTC", "local", "localtime", "posixrules", "-rf", "Etc/-x",
            String(repeating: "a", count: 65),
        ])
    func unsafeNames(text: String) {
        #expect(throws: InvalidTimeZoneName.self) { try TimeZoneName(text) }
    }

    @Test(
        "Names from the tz database are accepted",
        arguments: [
            "UTC", "Europe/Berlin", "America/Argentina/Buenos_Aires", "Etc/GMT+5", "Etc/GMT-14",
            "EST5EDT", "America/Port-au-Prince", "GMT0",
        ])
    func validNames(text: String) throws {
        #expect(try TimeZoneName(text).text == text)
    }

    @Test("A variant of a time zone name is rejected with the standard name as a suggestion")
    func nameVariants() {
        let posix = InvalidTimeZoneName(
            reason: "a time zone variant; remove the prefix", suggestion: "Europe/Berlin")
        #expect(throws: posix) { try TimeZoneName("right/Europe/Berlin") }
        let small = InvalidTimeZoneName(reason: "not the standard spelling", suggestion: "UTC")
        #expect(throws: small) { try TimeZoneName("utc") }
    }

    @Test("The fingerprint depends on the future rules and on the name of the time zone")
    func fingerprint() throws {
        func zone(_ name: String, _ rule: String) throws -> UInt64 {
            TimeZoneRules(
                name: try TimeZoneName(name), firstOffsetSeconds: 3_600, transitions: [],
                rule: try POSIXTimeZoneRule(rule.utf8)
            ).fingerprint
        }
        let berlin = try zone("Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3")
        #expect(try zone("Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3") == berlin)
        #expect(try zone("Europe/Berlin", "CET-1CEST,M3.5.0,M10.4.0/3") != berlin)
        #expect(try zone("Europe/Berlin", "CET-1") != berlin)
        #expect(try zone("Europe/Paris", "CET-1CEST,M3.5.0,M10.5.0/3") != berlin)
    }
}
