internal import HoldfastJSON
package import HoldfastSpec

/// The body of `PUT /v1/jobs`: the jobs of one file, in its order.
package struct ApplyRequest: Codable, Sendable {
    package static let byteLimit = 8 * 1024 * 1024

    package struct Job: Codable, Sendable {
        package var key: String
        package var job: JobDocument

        package init(key: String, job: JobDocument) {
            self.key = key
            self.job = job
        }

        enum CodingKeys: String, RequestField {
            case key, job
        }
    }

    package var jobs: [Job]

    package init(jobs: [Job]) {
        self.jobs = jobs
    }

    enum CodingKeys: String, RequestField {
        case jobs
    }
}

/// What became of each job of a file, in its order.
package struct ApplyResult: Codable, Hashable, Sendable {
    package enum Outcome: String, Codable, Hashable, Sendable, CaseIterable {
        case created, changed, unchanged, failed
        /// No quorum confirmed the change in time; it may still be made.
        case unknown
    }

    package struct Row: Codable, Hashable, Sendable {
        package var key: String
        package var outcome: Outcome
        package var error: String?
        /// Whether it runs since, or will by itself; only where somebody has waited for that.
        package var runs: Bool?
        /// What became of it, in words.
        package var note: String?

        /// Whether something was declared that wasn't before.
        package var isNew: Bool { self.outcome == .created || self.outcome == .changed }

        package init(key: String, outcome: Outcome, error: String? = nil) {
            self.key = key
            self.outcome = outcome
            self.error = error
        }
    }

    package var results: [Row]

    package init(results: [Row]) {
        self.results = results
    }
}
