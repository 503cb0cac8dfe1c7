import HoldfastAPI
import HoldfastJSON
import HoldfastJSONEncoder

extension LogStreamEvent {
    /// The event as a part of the response to `GET /v1/keys/KEY/logs?frames`.
    var frame: [UInt8] {
        let header = (try? JSON.encode(LogFrameHeader(LogDocument(self)))) ?? []
        return header + [0x0A] + self.bytes
    }
}
