package import HoldfastCore

/// The replicated record of a host's latest session, which is either open or closed.
package struct SessionRecord: StoredRecord, Hashable, Sendable {
    package enum Phase: Hashable, Sendable {
        case open(SessionHostMetadata)
        case closed(SessionCloseReason)
    }

    package var epoch: Epoch
    /// A random value, drawn when the session was opened, that distinguishes two hosts with the
    /// same name (S12).
    package var nonce: Nonce
    package var phase: Phase
    /// The labels that the host had when its session was closed.
    var formerLabels: [SessionLabel] = []
    /// The release that the host had when its session was closed.
    var formerRelease = ""
    /// The time zone that the host had when its session was closed.
    var formerTimeZone: String?
    /// The fields of a later release, which a rewrite keeps.
    var unknownFields = UnknownFields()

    /// The host's last known labels, in sorted order.
    package var labels: [SessionLabel] { self.details?.labels ?? self.formerLabels }
    /// The last known version of the host's agent, which is empty after a recovery.
    package var release: String { self.details?.release ?? self.formerRelease }

    /// The last known time zone of the host's machine, unless that is UTC.
    package internal(set) var timeZone: String? {
        get { self.details.map(\.timeZone) ?? self.formerTimeZone }
        set {
            guard var details = self.details else { return self.formerTimeZone = newValue }
            details.timeZone = newValue
            self.phase = .open(details)
        }
    }

    package init(epoch: Epoch, nonce: Nonce, phase: Phase) {
        self.epoch = epoch
        self.nonce = nonce
        self.phase = phase
    }

    package var isOpen: Bool {
        switch self.phase {
        case .open: true
        case .closed: false
        }
    }

    package var details: SessionHostMetadata? {
        switch self.phase {
        case .open(let details): details
        case .closed: nil
        }
    }

    /// Returns whether this record, once chosen, proves that the host's session `epoch` is closed
    /// (C1).
    package func proves(closed epoch: Epoch) -> Bool {
        self.isOpen ? self.epoch > epoch : self.epoch >= epoch
    }
}

/// The metadata that a host publishes about itself in its open session.
package struct SessionHostMetadata: Hashable, Sendable {
    /// The host's labels, in sorted order.
    package var labels: [SessionLabel]
    /// The address at which the host's agent listens, for display.
    package var address: String
    /// The lease duration in the host configuration, which the cluster may not use yet (M19).
    package var leaseDuration: Duration
    /// The version of the host's agent, checked by features that need every host to be upgraded.
    package var release: String
    /// Whether the host reaches the cluster's external store, and can therefore be its voter.
    package var reachesStore: Bool
    /// The time zone of the host's machine, unless that is UTC.
    package var timeZone: String?

    package init(
        labels: [SessionLabel], address: String, leaseDuration: Duration, release: String = "",
        reachesStore: Bool = false, timeZone: String? = nil
    ) {
        self.timeZone = timeZone
        self.reachesStore = reachesStore
        self.labels = labels
        self.address = address
        self.leaseDuration = leaseDuration
        self.release = release
    }
}

/// A label of a host, as published in the host's session.
package struct SessionLabel: Hashable, Sendable {
    package var name: String
    package var value: String

    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }
}

/// The reason why a session was closed.
package enum SessionCloseReason: UInt8, Hashable, Sendable, CaseIterable {
    /// The lease expired on a majority of the voters.
    case expired = 1
    /// The host released the session after all of its processes had ended (S10).
    case byHolder = 2
}
