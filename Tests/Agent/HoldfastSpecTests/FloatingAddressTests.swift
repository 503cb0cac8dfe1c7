import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("The floating address of a job")
struct FloatingAddressTests {
    private static func parse(_ jobs: String) throws -> JobsFile {
        try JobsFile.parse(text: "{version: 1, jobs: {\(jobs)}}", file: "f")
    }

    @Test("An address round-trips beside 'hosts'", arguments: ["192.0.2.10/24", "2001:db8::a/64"])
    func roundTrip(text: String) throws {
        let job = try parseJob("command: [a]\naddress: \(text)\nhosts: {require: {zone: a}}")
        #expect(job.placement.addresses.map(\.description) == [text])
        #expect(job.needsRunner && job.isStorable)
        let file = JobsFile.serialize([(try Key("k"), job)])
        #expect(try JobsFile.parse(text: file, file: "f").jobs.map(\.spec) == [job])
        #expect(try JobDocument(job).spec() == job)
    }

    @Test("The order of a list does not matter, and a host needs all of its subnets")
    func list() throws {
        let job = try parseJob("command: [a]\naddress: ['2001:db8::a/64', 192.0.2.10/24]")
        #expect(try parseJob("command: [a]\naddress: [192.0.2.10/24, '2001:db8::a/64']") == job)
        #expect(try JobDocument(job).spec() == job)
        let own = ["192.0.2.1/24", "2001:db8::1/64"].compactMap(IPPrefix.init)
        #expect(AddressOffer(ranges: own, subnets: own).refusal(of: job.placement.addresses) == nil)
        #expect(
            AddressOffer(ranges: own, subnets: [own[0]]).refusal(of: job.placement.addresses) != nil
        )
    }

    @Test("Each instance of a template has its own address")
    func template() throws {
        let file = try Self.parse("a@: {command: [a], address: '192.0.2.%i/24', instances: 2}")
        #expect(
            file.jobs.flatMap(\.spec.placement.addresses).map(\.host) == ["192.0.2.1", "192.0.2.2"])
    }

    @Test(
        "An address that no job can have is an error",
        arguments: [
            ("address: 192.0.2.10", "prefix length"), ("address: 192.0.2.0/24", "prefix length"),
            ("address: 192.0.2.255/24", "prefix length"),
            ("address: 192.0.2.1/33", "prefix length"),
            ("address: '192.0.2.%i/24'", "only a template"),
            ("address: [192.0.2.1/24, '192.0.2.%i/24']", "only a template"),
            ("address: []", "1 to 32 entries"), ("address: [192.0.2.1/24, 192.0.2.1/16]", "twice"),
            (
                "address: [192.0.2.1/24, 192.0.2.2/24]}, b: {command: [b], address: 192.0.2.2/24",
                "already used"
            ),
            ("address: 192.0.2.1/24, schedule: {every: 1m}", "scheduled job"),
            ("address: 192.0.2.1/24}, b: {command: [b], address: 192.0.2.1/16", "already used"),
        ])
    func invalid(fields: String, message: String) {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try Self.parse("a: {command: [a], \(fields)}")
        }
        let text = String(describing: error?.errors)
        #expect(text.contains(message))
    }

    @Test(
        "A hook that adds an address is an error, and one that mounts has a warning",
        arguments: [
            ("[ip, address, add, 192.0.2.10/32, dev, lo]", 1, 0),
            ("'true && /sbin/ip -6 a replace x'", 1, 0), ("[sudo, -n, ip, addr, add, x]", 1, 0),
            ("'mountpoint -q /a || mount /a'", 0, 1), ("[ip, address, show]", 0, 0),
            ("'echo mount a'", 0, 0),
        ])
    func hooks(command: String, errors: Int, warnings: Int) throws {
        let file = try Self.parse("a: {command: [a], pre_start: [{command: \(command)}]}")
        #expect(file.hazards().count == errors && file.advice.count == warnings)
    }

    @Test("Only a host with the range and the subnet is eligible")
    func eligibility() throws {
        let placement = try parseJob("command: [a]\naddress: 192.0.2.10/24").placement
        func isEligible(_ ranges: [String], _ subnets: [String]) throws -> Bool {
            let offer = AddressOffer(
                ranges: ranges.compactMap(IPPrefix.init), subnets: subnets.compactMap(IPPrefix.init)
            )
            return PlacementOrder.isEligible(
                .init(host: try HostName("h"), labels: offer.labels), placement)
        }
        #expect(try isEligible(["2001:db8::/64", "192.0.2.10"], ["10.0.0.0/8", "192.0.2.0/24"]))
        #expect(try !isEligible([], ["192.0.2.0/24"]))
        #expect(try !isEligible(["192.0.2.0/29"], ["192.0.2.0/24"]))
        #expect(try !isEligible(["192.0.2.10"], ["192.0.2.0/25"]))
    }

    @Test(
        "Addresses are read and written in their standard forms",
        arguments: [
            ("::", "::"), ("1::", "1::"), ("0:0::1", "::1"), ("1:0:0:2:0:0:3:4", "1::2:0:0:3:4"),
            ("1:0:A:0:0:0:0:00b", "1:0:a::b"), ("1::3:4:5:6:7:8", "1:0:3:4:5:6:7:8"), (":1", nil),
            ("1:", nil),
            (":::", nil), ("1::2::3", nil), ("1:2:3:4:5:6:7::8", nil), ("::+1", nil),
            ("::00001", nil),
            ("1.2.3", nil), ("1.2.3.010", nil), ("1.2.3.256", nil), ("1.2.3.4.", nil), ("", nil),
            ("/", nil), ("2001:db8::192.0.2.1/64", "2001:db8::c000:201"),
        ] as [(String, String?)])
    func text(text: String, canonical: String?) {
        #expect(IPPrefix(text)?.host == canonical)
    }
}
