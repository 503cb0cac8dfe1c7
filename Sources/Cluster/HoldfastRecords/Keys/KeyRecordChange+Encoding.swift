package import HoldfastCore

extension KeyRecordChange {
    /// Whether another host can apply the change in place of this one (P7).
    ///
    /// The encoding omits what 1.0.0-rc4 would misread or refuse, such as the failure of a run.
    package var isForwardable: Bool {
        switch self {
        case .started(_, _, _, _, _, _, let failure): failure == nil
        case .free(_, let report): report.failure == nil
        case .schedule(.decideTicks(let plan, _, _, _)): plan.replacedAttempt == nil
        case .deploy(let step, _):
            if case .promote(let promotion) = step.action {
                promotion.local == .init()
            } else {
                true
            }
        case .joiningWindow(let change, let window): !window.stops && change.isForwardable
        default: true
        }
    }
}

extension ByteWriter {
    package mutating func write(_ change: KeyRecordChange) {
        switch change {
        case .declare(let spec, let request): self.writeHeader(1, spec, request)
        case .deploy(let step, let now):
            self.write(UInt8(30))
            self.write(step)
            self.write(now)
        case .run(let spec, let request): self.writeHeader(2, spec, request)
        case .remove(let request, let revision):
            self.writeHeader(3, request)
            self.write(revision) { $0.write($1) }
        case .start(let request, let now):
            self.writeHeader(4, request)
            self.write(now)
        case .stop(let request): self.writeHeader(5, request)
        case .stopTemplateKey(let spec, let request): self.writeHeader(17, spec, request)
        case .restart(let request, let now):
            self.writeHeader(6, request)
            self.write(now)
        case .claim(let session, let nonce, let now):
            self.writeHeader(7, nonce)
            self.write(session)
            self.write(now.milliseconds)
        case .claimWithoutDelay(let session, let nonce, let now):
            self.writeHeader(16, nonce)
            self.write(session)
            self.write(now)
        case .started(let nonce, let processID, let now, let isReady, let text, let isStopping, _):
            self.writeHeader(8, nonce)
            self.write(processID)
            self.write(now.milliseconds)
            self.write(isReady)
            self.write(text) { $0.write($1) }
            self.write(isStopping)
        case .free(let nonce, let report):
            self.writeHeader(9, nonce)
            self.write(report.termination)
            self.write(report.cause.rawValue)
            self.write(report.details)
            self.write(report.endedAt.milliseconds)
            self.write(report.duration)
            self.write(report.hasUntriedHost)
        case .reap(let now):
            self.write(UInt8(10))
            self.write(now.milliseconds)
        case .lock(let change):
            self.write(UInt8(11))
            self.write(change)
        case .schedule(let change):
            self.write(UInt8(12))
            self.write(change)
        case .move(let move, let token):
            self.write(UInt8(13))
            self.write(move)
            self.write(token)
        case .pauseQueue(let pause, let request):
            self.writeHeader(40, request)
            self.write(pause) { $0.write($1) }
        case .window(let change, let request, let now):
            self.writeHeader(41, request)
            ByteCodec.windowChange.write(&self, change)
            self.write(now)
        case .joiningWindow(let change, let window):
            if let pause = window.pause {
                self.write(UInt8(42))
                self.write(pause)
            }
            self.write(change)
        case .requestMove(let host, let request, let needsTurn):
            self.writeHeader(14, request)
            self.write(host.text)
            self.write(needsTurn)
        case .automatic(let change, let request, let now):
            self.writeHeader(15, request)
            self.write(change)
            self.write(now)
        }
    }

    private mutating func writeHeader(_ tag: UInt8, _ nonce: Nonce) {
        self.write(tag)
        self.write(nonce)
    }

    private mutating func writeHeader(_ tag: UInt8, _ spec: JobSpec, _ request: Nonce) {
        self.writeHeader(tag, request)
        self.write(spec)
    }
}

extension ByteReader {
    package mutating func keyChange() throws(WireFormatError) -> KeyRecordChange {
        let tag = try self.byte()
        guard tag == 42 else { return try self.keyChange(tag) }
        let pause = try self.pause()
        return .joiningWindow(try self.keyChange(try self.byte()), WindowEntry(pause: pause))
    }

    private mutating func keyChange(_ tag: UInt8) throws(WireFormatError) -> KeyRecordChange {
        if tag == 10 { return .reap(at: try self.wallTime()) }
        if tag == 11 { return .lock(try self.lockChange()) }
        if tag == 12 { return .schedule(try self.scheduleChange()) }
        if tag == 13 { return .move(try self.jobMove(), try self.counter()) }
        if tag == 30 { return .deploy(try self.deploymentStep(), at: try self.wallTime()) }
        let nonce = try self.identifier()
        switch tag {
        case 1: return .declare(try self.jobSpec(), request: nonce)
        case 2: return .run(try self.jobSpec(), request: nonce)
        case 3: return .remove(request: nonce, revision: try self.bool() ? try self.counter() : nil)
        case 4: return .start(request: nonce, at: try self.wallTime())
        case 5: return .stop(request: nonce)
        case 17: return .stopTemplateKey(try self.jobSpec(), request: nonce)
        case 6: return .restart(request: nonce, at: try self.wallTime())
        case 7:
            return .claim(
                session: try self.session(), nonce: nonce, at: try self.wallTime())
        case 8:
            return .started(
                nonce: nonce, processID: try self.integer(), at: try self.wallTime(),
                isReady: try self.bool(), text: try self.runMessage(), isStopping: try self.bool())
        case 9:
            let termination = try self.termination()
            let cause = try self.tag(RunOutcome.Cause.self)
            let details = try self.runDetails()
            var report = KeyRecordChange.ExitReport(
                termination: termination, cause: cause, endedAt: try self.wallTime(),
                duration: try self.elapsedDuration(), details: details)
            report.hasUntriedHost = try self.bool()
            return .free(nonce: nonce, report)
        case 40:
            return .pauseQueue(
                try self.optional { (r) throws(WireFormatError) in try r.pause() }, request: nonce)
        case 41:
            return .window(
                try ByteCodec.windowChange.read(&self), request: nonce, at: try self.wallTime())
        case 14:
            return .requestMove(to: try self.hostName(), request: nonce, needsTurn: try self.bool())
        case 15:
            return .automatic(
                try self.automaticJobChange(), request: nonce, at: try self.wallTime())
        case 16:
            return .claimWithoutDelay(
                session: try self.session(), nonce: nonce, at: try self.wallTime())
        default: throw .unknown
        }
    }
}
