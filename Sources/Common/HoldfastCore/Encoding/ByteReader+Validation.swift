/// Readers for names and bounded numbers.
///
/// The bounds are low enough that adding two decoded values cannot overflow.
extension ByteReader {
    /// Reads a fencing token, epoch or generation that can safely be incremented.
    ///
    /// - Throws: `WireFormatError.tooLarge` if the value exceeds `Limits.counter`.
    package mutating func counter() throws(WireFormatError) -> UInt64 {
        let value: UInt64 = try self.integer()
        guard value <= Limits.counter else { throw .tooLarge }
        return value
    }

    /// Reads a wall-clock time within 35,000 years of 1970, which covers every possible clock
    /// setting.
    package mutating func wallTime() throws(WireFormatError) -> WallTime {
        try Self.validatedWallTime(try self.integer())
    }

    /// Converts milliseconds since 1970 to a wall-clock time.
    ///
    /// - Throws: `WireFormatError.tooLarge` if the time is more than about 35,000 years from 1970.
    package static func validatedWallTime(_ milliseconds: Int64) throws(WireFormatError) -> WallTime
    {
        guard milliseconds.magnitude <= 1 << 50 else { throw .tooLarge }
        return WallTime(milliseconds: milliseconds)
    }

    /// Reads a measured duration, which must not be negative.
    package mutating func elapsedDuration() throws(WireFormatError) -> Duration {
        let duration = try self.duration()
        guard duration >= .zero else { throw .tooLarge }
        return duration
    }

    /// Reads a user-configured duration, such as a delay or a timeout, of at most ten years.
    package mutating func configuredDuration() throws(WireFormatError) -> Duration {
        let duration = try self.elapsedDuration()
        guard duration <= DurationFormat.maximum else { throw .tooLarge }
        return duration
    }

    /// Reads a lease duration (T) between one second and one hour.
    ///
    /// No configuration allows another lease. A corrupt long one would block a key for its whole
    /// duration, and a short one would keep the timers that derive from it firing.
    package mutating func leaseDuration() throws(WireFormatError) -> Duration {
        let duration = try self.elapsedDuration()
        guard duration >= .seconds(1), duration <= .seconds(3600) else { throw .tooLarge }
        return duration
    }

    @inlinable
    package mutating func integer<Integer: FixedWidthInteger>(
        in range: ClosedRange<Integer>
    ) throws(WireFormatError) -> Integer {
        let value: Integer = try self.integer()
        guard range.contains(value) else { throw .tooLarge }
        return value
    }

    package mutating func key() throws(WireFormatError) -> Key {
        let text = try self.text(limit: Limits.keyBytes)
        do { return try Key(text) } catch { throw .badText }
    }

    package mutating func session() throws(WireFormatError) -> SessionID {
        SessionID(host: try self.hostName(), epoch: try self.counter())
    }

    /// Reads a one-byte tag and returns the enum case with that raw value.
    @inlinable
    package mutating func tag<Tag: RawRepresentable<UInt8>>(
        _ type: Tag.Type = Tag.self
    ) throws(WireFormatError) -> Tag {
        guard let tag = Tag(rawValue: try self.byte()) else { throw .unknown }
        return tag
    }
}

extension ByteWriter {
    package mutating func write(_ session: SessionID) {
        self.write(session.host.text)
        self.write(session.epoch)
    }

    package mutating func write(_ time: WallTime) { self.write(time.milliseconds) }
}
