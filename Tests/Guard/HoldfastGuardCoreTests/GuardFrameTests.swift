import HoldfastCore
import HoldfastGuardCore
import TestSupport
import Testing

@Suite("Frames between the agent and the guard")
struct GuardFrameTests {
    @Test("A request survives an encoding round trip", arguments: GuardSamples.requests)
    func requestRoundTrip(_ request: GuardRequest) throws {
        #expect(try GuardFrame.decodeRequest(GuardFrame.encode(request)) == request)
        #expect(
            try GuardFrame.decodeRequest(GuardFrame.encode(request) + LaterFields.ignorable)
                == request)
        #expect(throws: GuardFrameError.self) {
            try GuardFrame.decodeRequest(GuardFrame.encode(request) + LaterFields.required)
        }
    }

    @Test("A report survives an encoding round trip", arguments: GuardSamples.reports)
    func reportRoundTrip(_ report: GuardReport) throws {
        let frames = try GuardFrame.encode(report)
        var decoder = GuardReportDecoder()
        #expect(frames.count == 1)
        #expect(try decoder.receive(frames[0]) == report)
        #expect(try decoder.receive(frames[0] + LaterFields.ignorable) == report)
    }

    @Test("The encoding of requests and reports is unchanged")
    func goldenBytes() throws {
        let version = try GuardFrame.encode(GuardSamples.requests[0])[0]
        var launch = GuardSamples.launchSpec()
        launch.addresses = ["192.0.2.10/24"].compactMap(IPPrefix.init)
        var session = GuardSamples.session
        session.safeDuration = .seconds(5)
        var filtered = GuardSamples.launchSpec()
        filtered.daemonAccess = .refused
        let requests =
            GuardSamples.requests + [.launch(launch), .adopt(session), .launch(filtered)]
        var hello = GuardSamples.hello(runs: [])
        hello.isRootWithoutCgroups = true
        try GoldenBytes.check("guard-requests", version: version, requests) {
            try GuardFrame.encode($0)
        }
        let failures: [GuardReport] = [
            .status(GuardSamples.name, RunStatus(processID: 7, isReady: true, failure: "refused")),
            .exited(
                GuardSamples.name,
                RunExit(
                    status: .exited(code: 0), cause: .natural, duration: .zero, failure: "refused")),
        ]
        // The highest launch field rises with each release, and is no part of the format.
        var rehearsing = GuardSamples.hello(runs: [])
        rehearsing.rehearses = true
        let reports = (GuardSamples.reports + [.hello(hello), .hello(rehearsing)] + failures).map {
            report -> GuardReport in
            guard case .hello(var hello) = report else { return report }
            hello.highestLaunchField = 10
            return .hello(hello)
        }
        try GoldenBytes.check("guard-reports", version: version, reports) {
            try GuardFrame.encode($0)[0]
        }
        let toRunner: [RunnerRequest] = [.stop(isFenced: true), .control(request: 9, .signal(1))]
        try GoldenBytes.check("runner-requests", version: version, toRunner, \.bytes)
        let policy = LaunchPolicy(
            groups: [7], allowsOtherGroups: true, programRules: ExecRestrictions(),
            addressRanges: launch.addresses)
        try GoldenBytes.check("launch-policy", version: version, [policy]) { try $0.encoded() }
    }

    @Test("A launch with an unknown optional field is rejected")
    func unknownLaunchFieldIsRejected() throws {
        let frame = try GuardFrame.encode(.launch(GuardSamples.launchSpec()))
        let field = [LaunchSpec.highestKnownField + 1, 1, 1]
        #expect(throws: GuardFrameError.invalid(.frame)) {
            try GuardFrame.decodeRequest(frame.dropLast() + field + [0])
        }
    }

    @Test("A hello with the maximum number of runs arrives complete, in frames within the limit")
    func largestHelloIsSplitAndReassembled() throws {
        let runs = (0..<Limits.runCount).map { index in
            let digits = String(index)
            let key = String(repeating: "k", count: Limits.keyBytes - digits.count) + digits
            return LiveRun(name: RunID(key: key, token: .max), processID: Int32(index))
        }
        let report = GuardReport.hello(GuardSamples.hello(runs: runs))
        let frames = try GuardFrame.encode(report)
        #expect(frames.count > 1)
        #expect(frames.allSatisfy { frame in frame.count <= Limits.guardFrameBytes })
        var decoder = GuardReportDecoder()
        var received: [GuardReport] = []
        for frame in frames {
            if let report = try decoder.receive(frame) { received.append(report) }
        }
        #expect(received == [report])
    }

    @Test("The frames of a hello are rejected if they arrive out of order")
    func outOfOrderHelloIsRejected() throws {
        let runs = (0..<9000).map { index in
            LiveRun(name: RunID(key: "key-\(index)", token: 1), processID: 1)
        }
        let frames = try GuardFrame.encode(.hello(GuardSamples.hello(runs: runs)))
        try #require(frames.count > 1)
        var fresh = GuardReportDecoder()
        #expect(throws: GuardFrameError.outOfOrder) { try fresh.receive(frames[1]) }
        var partialDecoder = GuardReportDecoder()
        #expect(try partialDecoder.receive(frames[0]) == nil)
        #expect(throws: GuardFrameError.outOfOrder) {
            try partialDecoder.receive(GuardFrame.encode(.shuttingDown)[0])
        }
    }

    @Test("A request that is truncated at any byte is rejected", arguments: GuardSamples.requests)
    func truncatedRequestIsRejected(_ request: GuardRequest) throws {
        let frame = try GuardFrame.encode(request)
        for count in 0..<frame.count {
            #expect(throws: GuardFrameError.self, "cut to \(count)") {
                try GuardFrame.decodeRequest(Array(frame[..<count]))
            }
        }
    }

    @Test(
        "A report that is truncated at any byte is rejected or treated as incomplete",
        arguments: GuardSamples.reports)
    func truncatedReportIsNotDecoded(_ report: GuardReport) throws {
        let frame = try GuardFrame.encode(report)[0]
        for count in 0..<frame.count {
            var decoder = GuardReportDecoder()
            let decoded = try? decoder.receive(Array(frame[..<count]))
            // Without its trailing field, a hello is exactly that of an earlier guard.
            if case .hello(var earlier) = report, earlier.cgroupFailure.take() != nil,
                try GuardFrame.encode(.hello(earlier))[0].count == count
            {
                #expect(decoded == .hello(earlier))
            } else {
                #expect(decoded == nil, "cut to \(count)")
            }
        }
    }

    @Test("A request with a trailing byte is rejected", arguments: GuardSamples.requests)
    func trailingByteIsRejected(_ request: GuardRequest) throws {
        #expect(throws: GuardFrameError.trailingBytes(1)) {
            try GuardFrame.decodeRequest(GuardFrame.encode(request) + [0])
        }
    }

    @Test("An unknown version or verb is rejected, and the error contains its number")
    func unknownVersionOrVerbIsRejected() {
        #expect(throws: GuardFrameError.unknownVersion(2)) { try GuardFrame.decodeRequest([2, 1]) }
        #expect(throws: GuardFrameError.unknownOpcode(99)) {
            try GuardFrame.decodeRequest([1, 99])
        }
        var decoder = GuardReportDecoder()
        #expect(throws: GuardFrameError.unknownOpcode(0)) { try decoder.receive([1, 0]) }
    }

    @Test("A frame that exceeds the size limit is rejected before it is parsed")
    func oversizedFrameIsRejected() {
        let bytes = [UInt8](repeating: 1, count: Limits.guardFrameBytes + 1)
        #expect(throws: GuardFrameError.tooLong(.frame)) { try GuardFrame.decodeRequest(bytes) }
    }

    @Test("The decoder rejects the user or group ID -1, which the kernel treats as no change")
    func reservedUserOrGroupIDIsRejected() throws {
        var spec = GuardSamples.launchSpec(userID: 0x0102_0304)
        spec.groupID = 0x0506_0708
        let frame = try GuardFrame.encode(.launch(spec))
        for id: [UInt8] in [[4, 3, 2, 1], [8, 7, 6, 5]] {
            let offset = try #require(frame.indices.first { frame[$0...].starts(with: id) })
            var corrupted = frame
            corrupted.replaceSubrange(offset..<offset + 4, with: [255, 255, 255, 255])
            #expect(throws: GuardFrameError.invalid(.text)) {
                try GuardFrame.decodeRequest(corrupted)
            }
        }
    }

    /// An invalid launch specification, with the error that the encoder must throw for it.
    struct InvalidSpecCase: CustomTestStringConvertible {
        let testDescription: String
        let error: GuardFrameError
        let modify: @Sendable (inout LaunchSpec) -> Void
    }

    static let invalidSpecs = [
        InvalidSpecCase(testDescription: "no key", error: .invalid(.key)) { spec in
            spec.name.key = ""
        },
        InvalidSpecCase(testDescription: "a key too long", error: .invalid(.key)) { spec in
            spec.name.key = String(repeating: "k", count: 256)
        },
        InvalidSpecCase(testDescription: "a NUL in an argument", error: .invalid(.arguments)) {
            spec in
            spec.arguments.append("a\0b")
        },
        InvalidSpecCase(testDescription: "no arguments", error: .invalid(.text)) { spec in
            spec.arguments = []
        },
        InvalidSpecCase(testDescription: "no directory", error: .invalid(.text)) { spec in
            spec.directory = ""
        },
        InvalidSpecCase(testDescription: "too many arguments", error: .tooLong(.arguments)) {
            spec in
            spec.arguments = Array(repeating: "", count: Limits.argumentCount + 1)
        },
        InvalidSpecCase(testDescription: "arguments too large", error: .tooLong(.arguments)) {
            spec in
            spec.arguments = [String(repeating: "x", count: Limits.commandBytes)]
        },
        InvalidSpecCase(
            testDescription: "command too large together", error: .tooLong(.environment)
        ) {
            spec in
            spec.arguments = [String(repeating: "x", count: Limits.commandBytes / 2)]
            spec.environment = [String(repeating: "y", count: Limits.commandBytes / 2)]
        },
        InvalidSpecCase(testDescription: "too many groups", error: .tooLong(.groups)) { spec in
            spec.supplementaryGroups = Array(repeating: 1, count: Limits.groupCount + 1)
        },
        InvalidSpecCase(
            testDescription: "the user -1, which means no change", error: .invalid(.text)
        ) {
            spec in spec.userID = .max
        },
        InvalidSpecCase(testDescription: "the signal 0", error: .invalid(.signal)) { spec in
            spec.stopSignal = 0
        },
        InvalidSpecCase(testDescription: "a negative grace", error: .invalid(.duration)) { spec in
            spec.stopGrace = .seconds(-1)
        },
        InvalidSpecCase(testDescription: "an endless grace", error: .invalid(.duration)) { spec in
            spec.stopGrace = .seconds(Int64.max)
        },
    ]

    @Test("The encoder rejects an invalid launch specification", arguments: invalidSpecs)
    func invalidSpecIsNotEncoded(_ testCase: InvalidSpecCase) {
        var spec = GuardSamples.launchSpec()
        testCase.modify(&spec)
        #expect(throws: testCase.error) { try GuardFrame.encode(.launch(spec)) }
    }

    @Test("The largest valid launch specification fits in one frame")
    func largestSpecFitsInFrame() throws {
        var spec = GuardSamples.launchSpec()
        spec.arguments = [String(repeating: "x", count: Limits.commandBytes / 2 - 1)]
        spec.environment = [String(repeating: "y", count: Limits.commandBytes / 2 - 1)]
        spec.executable = "/" + String(repeating: "e", count: Limits.textBytes - 1)
        spec.directory = "/" + String(repeating: "d", count: Limits.textBytes - 1)
        spec.supplementaryGroups = Array(repeating: 7, count: Limits.groupCount)
        #expect(
            try GuardFrame.decodeRequest(GuardFrame.encode(.launch(spec))) == .launch(spec))
    }

    /// Checks that no input crashes the decoders, and that every frame that decodes encodes back to
    /// the same bytes, without its unknown fields.
    ///
    /// The inputs are mutated valid frames and random frames. A failure prints its seed.
    @Test(
        "Arbitrary bytes are decoded or rejected, and never cause a crash", arguments: UInt64(1)...8
    )
    func arbitraryBytesNeverCrashDecoders(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let validFrames =
            try GuardSamples.requests.map { request in try GuardFrame.encode(request) }
            + GuardSamples.reports.map { report in try GuardFrame.encode(report)[0] }
        for step in 0..<4000 {
            var frame = validFrames[Int(random.next() % UInt64(validFrames.count))]
            for _ in 0...(random.next() % 4) {
                frame[Int(random.next() % UInt64(frame.count))] = UInt8(
                    truncatingIfNeeded: random.next())
            }
            if step % 3 == 0 {
                let count = Int(random.next() % 80)
                frame = [1] + (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            }
            func check(_ encoded: [UInt8], _ comment: Comment) {
                var rest = ByteReader(frame.dropFirst(encoded.count))
                #expect(
                    frame.starts(with: encoded) && (try? rest.finishWithUnknownFields()) != nil,
                    comment)
            }
            if let request = try? GuardFrame.decodeRequest(frame) {
                try check(GuardFrame.encode(request), "seed \(seed), step \(step)")
            }
            var decoder = GuardReportDecoder()
            if let report = try? decoder.receive(frame) {
                try check(Array(GuardFrame.encode(report).joined()), "seed \(seed), step \(step)")
            }
        }
    }
}
