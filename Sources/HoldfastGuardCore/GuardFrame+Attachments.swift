import HoldfastCore

extension FrameWriter {
    mutating func attachment(_ request: AttachmentRequest) throws(GuardFrameError) {
        switch request {
        case .enter(let order):
            self.integer(UInt8(1))
            self.nonce(order.attachment)
            try self.key(order.key)
            self.integer(order.processID)
            self.integer(order.started)
            self.integer(order.hold.rawValue)
            guard LaunchOrder.signals.contains(order.stopSignal) else { throw .invalid(.signal) }
            self.integer(order.stopSignal)
            try self.span(order.stopGrace)
            self.integer(order.onDeadline.rawValue)
        case .grant(let attachment, let epoch, let token):
            self.integer(UInt8(2))
            self.nonce(attachment)
            self.integer(epoch)
            self.integer(token)
        case .leave(let attachment, let kills):
            self.integer(UInt8(3))
            self.nonce(attachment)
            self.flag(kills)
        }
    }

    mutating func attachment(_ report: AttachmentReport) throws(GuardFrameError) {
        switch report {
        case .present(let present):
            self.integer(UInt8(1))
            self.nonce(present.attachment)
            try self.key(present.key)
            self.flag(present.token != nil)
            if let token = present.token { self.integer(token) }
            self.integer(present.processID)
            self.integer(present.hold.rawValue)
            self.integer(present.containment.rawValue)
        case .listed: self.integer(UInt8(2))
        case .entered(let attachment, let containment):
            self.integer(UInt8(3))
            self.nonce(attachment)
            self.integer(containment.rawValue)
        case .refused(let attachment, let refusal):
            self.integer(UInt8(4))
            self.nonce(attachment)
            self.integer(refusal.rawValue)
        case .granted(let attachment, let containment):
            self.integer(UInt8(5))
            self.nonce(attachment)
            self.integer(containment.rawValue)
        case .denied(let attachment, let reason):
            self.integer(UInt8(6))
            self.nonce(attachment)
            self.integer(reason.rawValue)
        case .left(let attachment, let end):
            self.integer(UInt8(7))
            self.nonce(attachment)
            self.integer(end.rawValue)
        case .inside(let attachment, let token):
            self.integer(UInt8(8))
            self.nonce(attachment)
            self.integer(token)
        }
    }

    mutating func nonce(_ nonce: Nonce) {
        self.integer(nonce.high)
        self.integer(nonce.low)
    }
}

extension FrameReader {
    mutating func attachmentRequest() throws(GuardFrameError) -> AttachmentRequest {
        switch try self.byte() {
        case 1: .enter(try self.attachmentOrder())
        case 2: .grant(try self.nonce(), epoch: try self.integer(), try self.integer())
        case 3: .leave(try self.nonce(), kills: try self.flag())
        case let number: throw .unknownVerb(number)
        }
    }

    private mutating func attachmentOrder() throws(GuardFrameError) -> AttachmentOrder {
        let order = AttachmentOrder(
            attachment: try self.nonce(), key: try self.key(), processID: try self.processID(),
            started: try self.integer(), hold: try self.value(.action),
            stopSignal: try self.integer(), stopGrace: try self.span(),
            onDeadline: try self.value(.action))
        guard LaunchOrder.signals.contains(order.stopSignal) else { throw .invalid(.signal) }
        return order
    }

    mutating func attachmentReport() throws(GuardFrameError) -> AttachmentReport {
        switch try self.byte() {
        case 1:
            .present(
                PresentAttachment(
                    attachment: try self.nonce(), key: try self.key(),
                    token: try self.flag() ? try self.integer() : nil,
                    processID: try self.processID(), hold: try self.value(.action),
                    containment: try self.value(.containment)))
        case 2: .listed
        case 3: .entered(try self.nonce(), try self.value(.containment))
        case 4: .refused(try self.nonce(), try self.value(.reason))
        case 5: .granted(try self.nonce(), try self.value(.containment))
        case 6: .denied(try self.nonce(), try self.value(.reason))
        case 7: .left(try self.nonce(), try self.value(.cause))
        case 8: .inside(try self.nonce(), try self.integer())
        case let number: throw .unknownVerb(number)
        }
    }

    mutating func nonce() throws(GuardFrameError) -> Nonce {
        Nonce(high: try self.integer(), low: try self.integer())
    }

    /// The number of a process; 0, 1 and negative numbers are refused, for kill(2) takes them for
    /// others.
    private mutating func processID() throws(GuardFrameError) -> Int32 {
        let number = try self.integer(Int32.self)
        guard number > 1 else { throw .invalid(.runs) }
        return number
    }
}
