import HoldfastCore

extension ByteWriter {
    mutating func attachment(_ request: ProcessAttachmentRequest) throws(GuardFrameError) {
        switch request {
        case .attach(let spec):
            self.write(UInt8(1))
            self.write(spec.attachment)
            try self.guardKey(spec.key)
            self.write(spec.processID)
            self.write(spec.startTicks)
            self.write(spec.mode.rawValue)
            guard LaunchSpec.validSignals.contains(spec.stopSignal) else { throw .invalid(.signal) }
            self.write(spec.stopSignal)
            try self.guardDuration(spec.stopGrace)
            self.write(spec.onDeadline.rawValue)
        case .grant(let attachment, let epoch, let token):
            self.write(UInt8(2))
            self.write(attachment)
            self.write(epoch)
            self.write(token)
        case .detach(let attachment, let kills):
            self.write(UInt8(3))
            self.write(attachment)
            self.write(kills)
        case .abandonWork(let attachment):
            self.write(UInt8(5))
            self.write(attachment)
        case .evict(let attachment):
            self.write(UInt8(4))
            self.write(attachment)
        }
    }

    mutating func attachment(_ report: ProcessAttachmentReport) throws(GuardFrameError) {
        switch report {
        case .live(let live):
            self.write(UInt8(1))
            self.write(live.attachment)
            try self.guardKey(live.key)
            self.write(live.token) { $0.write($1) }
            self.write(live.processID)
            self.write(live.mode.rawValue)
            self.write(live.containment.rawValue)
        case .endOfList: self.write(UInt8(2))
        case .attached(let attachment, let containment):
            self.write(UInt8(3))
            self.write(attachment)
            self.write(containment.rawValue)
        case .refused(let attachment, let refusal):
            self.write(UInt8(4))
            self.write(attachment)
            self.write(refusal.rawValue)
        case .granted(let attachment, let containment):
            self.write(UInt8(5))
            self.write(attachment)
            self.write(containment.rawValue)
        case .denied(let attachment, let reason):
            self.write(UInt8(6))
            self.write(attachment)
            self.write(reason.rawValue)
        case .detached(let attachment, let detachReason):
            self.write(UInt8(7))
            self.write(attachment)
            self.write(detachReason.rawValue)
        case .warned(let attachment, let reason):
            self.write(UInt8(9))
            self.write(attachment)
            self.write(reason.rawValue)
        case .inside(let attachment, let token):
            self.write(UInt8(8))
            self.write(attachment)
            self.write(token)
        }
    }
}

extension ByteReader {
    mutating func attachmentRequest() throws -> ProcessAttachmentRequest {
        switch try self.byte() {
        case 1: .attach(try self.attachSpec())
        case 2: .grant(try self.identifier(), epoch: try self.integer(), try self.integer())
        case 3: .detach(try self.identifier(), kills: try self.bool())
        case 4: .evict(try self.identifier())
        case 5: .abandonWork(try self.identifier())
        case let opcode: throw GuardFrameError.unknownOpcode(opcode)
        }
    }

    private mutating func attachSpec() throws -> ProcessAttachmentSpec {
        let spec = ProcessAttachmentSpec(
            attachment: try self.identifier(), key: try self.guardKey(),
            processID: try self.processID(),
            startTicks: try self.integer(), mode: try self.value(.action),
            stopSignal: try self.integer(), stopGrace: try self.guardDuration(),
            onDeadline: try self.value(.action))
        guard LaunchSpec.validSignals.contains(spec.stopSignal) else {
            throw GuardFrameError.invalid(.signal)
        }
        return spec
    }

    mutating func attachmentReport() throws -> ProcessAttachmentReport {
        switch try self.byte() {
        case 1:
            .live(
                LiveProcessAttachment(
                    attachment: try self.identifier(), key: try self.guardKey(),
                    token: try self.bool() ? try self.integer() : nil,
                    processID: try self.processID(), mode: try self.value(.action),
                    containment: try self.value(.containment)))
        case 2: .endOfList
        case 3: .attached(try self.identifier(), try self.value(.containment))
        case 4: .refused(try self.identifier(), try self.value(.reason))
        case 5: .granted(try self.identifier(), try self.value(.containment))
        case 6: .denied(try self.identifier(), try self.value(.reason))
        case 7: .detached(try self.identifier(), try self.value(.cause))
        case 8: .inside(try self.identifier(), try self.integer())
        case 9: .warned(try self.identifier(), try self.value(.cause))
        case let opcode: throw GuardFrameError.unknownOpcode(opcode)
        }
    }

    /// Reads a PID.
    ///
    /// It rejects 0, 1 and negative values, because kill(2) would signal unrelated processes for
    /// them.
    private mutating func processID() throws -> Int32 {
        let pid = try self.integer(Int32.self)
        guard pid > 1 else { throw GuardFrameError.invalid(.runs) }
        return pid
    }
}
