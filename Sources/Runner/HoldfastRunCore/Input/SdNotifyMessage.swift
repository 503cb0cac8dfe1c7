/// A message that a job has sent to its `NOTIFY_SOCKET` (sd_notify(3)).
///
/// Unknown and malformed assignments are ignored, as systemd ignores them.
package struct SdNotifyMessage: Hashable, Sendable {
    /// `READY=1`.
    package var isReady = false
    /// `RELOADING=1`.
    package var isReloading = false
    /// `STOPPING=1`.
    package var isStopping = false
    /// The value of `STATUS=`, which clears the status if it is empty.
    package var status: String?
    /// `MAINPID=`.
    package var mainProcessID: Int32?
    /// `WATCHDOG=1`.
    package var resetsWatchdog = false
    /// `WATCHDOG=trigger`.
    package var triggersWatchdog = false
    /// The value of `WATCHDOG_USEC=`, which disables the watchdog if it is zero.
    package var watchdog: Duration?
    /// `EXTEND_TIMEOUT_USEC=`.
    package var timeoutExtension: Duration?
    /// `X_CONTAINER_ERROR=`, the reason why `holdfast-run container` could not start its container.
    package var containerError: String?

    /// The maximum size of a message, as in systemd.
    package static let byteLimit = 4096

    package init(_ bytes: [UInt8]) {
        for line in String(decoding: bytes, as: UTF8.self).fields(separatedBy: "\n") {
            if line == "READY=1" {
                self.isReady = true
            } else if line == "RELOADING=1" {
                self.isReloading = true
            } else if line == "STOPPING=1" {
                self.isStopping = true
            } else if line == "WATCHDOG=1" {
                self.resetsWatchdog = true
            } else if line == "WATCHDOG=trigger" {
                self.triggersWatchdog = true
            } else if let text = line.suffix(after: "STATUS=") {
                self.status = text
            } else if let text = line.suffix(after: "MAINPID="), let id = Int32(text), id > 0 {
                self.mainProcessID = id
            } else if let text = line.suffix(after: "WATCHDOG_USEC=") {
                self.watchdog = Self.duration(microseconds: text)
            } else if let text = line.suffix(after: "EXTEND_TIMEOUT_USEC=") {
                self.timeoutExtension = Self.duration(microseconds: text)
            } else if let text = line.suffix(after: "X_CONTAINER_ERROR=") {
                self.containerError = text
            }
        }
    }

    /// Parses a duration, and limits it to about nine years, so that sums cannot overflow.
    private static func duration(microseconds text: String) -> Duration? {
        UInt64(text).map { .microseconds(Int64(min($0, 1 << 48))) }
    }
}
