package import HoldfastAPI
internal import HoldfastJSON
package import HoldfastJSONEncoder

extension APIRequest where Response: Encodable & JSONFieldWritable {
    /// Sends a document or an error.
    package func reply(_ result: Result<Response, APIFailure>) { self.reply(result, status: 200) }

    /// Sends a document with the given status, or an error.
    package func reply(_ result: Result<Response, APIFailure>, status: Int) {
        switch result {
        case .failure(let failure): self.fail(failure)
        case .success(let document):
            self.charged {
                self.respond(status: status, JSONFieldWriter.encode(document), type: MediaType.json)
            }
        }
    }
}

extension EntryDocument: JSONFieldWritable {
    package func writeFields(to out: inout JSONFieldWriter) {
        out.write("at", self.at)
        out.write("base64", self.base64)
        out.write("basis", self.basis.rawValue)
        out.write("bindings", encoding: self.bindings)
        out.write("bucket", self.bucket)
        out.write("bytes", self.bytes)
        out.write("fence", self.fence)
        out.write("key", self.key)
        out.write("text", self.text)
        out.write("token", self.token)
        out.write("version", self.version)
    }
}

extension EntryWriteOutcome: JSONFieldWritable {
    package func writeFields(to out: inout JSONFieldWriter) {
        out.write("entry", self.entry)
        out.write("outcome", self.outcome)
        out.write("refusal", self.refusal?.rawValue)
        out.write("won", self.won)
    }
}

extension LockDocument: JSONFieldWritable {
    package func writeFields(to out: inout JSONFieldWriter) {
        out.write("ahead", self.ahead)
        out.write("containment", self.containment)
        out.write("error", encoding: self.error)
        out.write("id", self.id)
        out.write("key", self.key)
        out.write("lock", encoding: self.lock)
        out.write("pid", self.pid.map { Int($0) })
        out.write("state", self.state.rawValue)
        out.write("token", self.token)
        out.write("valid_until", self.validUntil)
    }
}

/// A key that has only the fields of an ordinary row of `holdfast ps`.
struct PlainKeyDocument: JSONFieldWritable {
    private let key: KeyDocument

    /// Returns the JSON text of any key.
    static func encode(_ key: KeyDocument) throws(JSONError) -> [UInt8] {
        let areAbsent = [
            key.failure == nil, key.job == nil, key.role == nil, key.nextAttemptSeconds == nil,
            key.port == nil, key.extraPorts == nil, key.instances == nil, key.template == nil,
            key.address == nil, key.deployment == nil, key.readyTimeoutSeconds == nil,
            key.statusText == nil, key.waitingFor == nil, key.blockedBy == nil,
            key.inProgress == nil,
            key.untriedHosts == nil, key.move == nil, key.tasks == nil, key.warning == nil,
            key.lock == nil, key.withheld == nil, key.work == nil,
            key.stoppedBy == nil, key.pausedBy == nil,
        ]
        return areAbsent.contains(false)
            ? try JSON.encode(key) : JSONFieldWriter.encode(Self(key: key))
    }

    func writeFields(to out: inout JSONFieldWriter) {
        out.write("basis", self.key.basis.rawValue)
        out.write("description", self.key.description)
        out.write("desired_state", self.key.desiredState.rawValue)
        out.write("host", self.key.host)
        out.write("key", self.key.key)
        out.write("last", encoding: self.key.last)
        out.write("lease_remaining_seconds", self.key.leaseRemainingSeconds)
        out.write("next_tick_seconds", self.key.nextTickSeconds)
        out.write("phase", self.key.phase.rawValue)
        out.write("pid", self.key.pid.map { Int($0) })
        out.write("ready", self.key.ready)
        out.write("reason", self.key.reason)
        out.write("restarts", self.key.restarts)
        out.write("revision", self.key.revision)
        out.write("session", self.key.session)
        out.write("set", self.key.set)
        out.write("since", self.key.since)
        out.write("state", self.key.state.rawValue)
        out.write("timezone", self.key.timeZone)
        out.write("token", self.key.token)
        out.write("wait_cause", self.key.waitCause?.rawValue)
        out.write("works", self.key.works)
    }
}
