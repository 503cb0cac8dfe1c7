import Foundation
import HoldfastCalendar
import HoldfastSpec
import Testing

@Suite("Aliases of time zones")
struct TimeZoneAliasTests {
    @Test("An alias without a file has the rules of its zone, and a missing file is no misspelling")
    func aliasWithoutFile() throws {
        let (files, path) = (FileManager.default, "/tmp/hf-zones-" + UUID().uuidString)
        try files.createDirectory(atPath: path + "/America", withIntermediateDirectories: true)
        defer { try? files.removeItem(atPath: path) }
        try files.copyItem(
            atPath: TimeZoneDatabase.system.path + "/America/New_York",
            toPath: path + "/America/New_York")
        try
            "Z America/New_York -5 u E%sT\nL America/New_York US/Eastern\nL Asia/Kolkata Asia/Calcutta\n"
            .write(toFile: path + "/tzdata.zi", atomically: false, encoding: .utf8)
        let database = TimeZoneDatabase(path: path)
        let alias = try database.load("US/Eastern")
        let file = try [UInt8](Data(contentsOf: URL(fileURLWithPath: path + "/America/New_York")))
        #expect(alias == (try TimeZoneFileParser.parse(file, name: TimeZoneName("US/Eastern"))))
        let failure = #expect(throws: UnknownTimeZone.self) { try database.load("Asia/Calcutta") }
        #expect(failure?.suggestion == nil && failure?.reason.contains("tzdata-legacy") == true)
    }
}
